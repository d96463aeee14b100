package logscan_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/logscan/logscantest"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

var noon = time.Date(2026, 11, 27, 12, 0, 0, 0, time.UTC)

type record struct {
	Time time.Time
	N    int // seconds since noon
	// Text is empty if N is even. If N is odd, Text is long and contains characters that
	// log shippers escape or split across fragments.
	Text string
}

// logOf returns a log with one record for each argument, which is the record's time in
// seconds after noon.
func logOf(seconds ...int) []byte {
	var b bytes.Buffer
	for _, n := range seconds {
		r := record{Time: noon.Add(time.Duration(n) * time.Second), N: n}
		if n%2 == 1 {
			r.Text = strings.Repeat("ä\"", 20_000)
		}
		line, err := json.Marshal(r)
		if err != nil {
			panic(err) // marshaling a record cannot fail
		}
		b.Write(append(line, '\n'))
	}
	return b.Bytes()
}

func writeLog(t *testing.T, content []byte) string {
	t.Helper()
	return testutil.TempFile(t, "log", content)
}

// format treats an object as a record if it has a member named "N". It also accepts a
// member named "a", which the tests with short inline logs use.
var format = logscan.Format{Log: "test log", IsRecord: isRecord, PositionOf: positionOf}

func isRecord(object []byte) bool {
	for name := range logscan.Members(object) {
		if name == "N" || name == "a" {
			return true
		}
	}
	return false
}

func positionOf(line []byte) logscan.Position {
	var r record
	if json.Unmarshal(line, &r) != nil {
		return logscan.Position{}
	}
	return logscan.Position{At: r.Time}
}

type item struct {
	record // zero if the line is not a record

	line   string
	state  logscan.State
	number int
}

// parse is a Parser that keeps every line.
func parse(l *logscan.Line, dst *item) (at time.Time, keep bool) {
	*dst = item{line: string(l.Text), state: l.State, number: l.Line}
	if json.Unmarshal(l.Text, &dst.record) != nil {
		dst.record = record{}
	}
	return dst.Time, true
}

// read returns all the lines of a log. If source.TempDir is set, it also checks that the
// log can be read a second time.
func read(t *testing.T, source logscan.Source) (all []item, err error) {
	t.Helper()
	files, err := logscan.Open(source, format)
	if err != nil {
		return nil, err
	}
	defer files.Close()
	times := 1
	if source.TempDir != "" {
		times = 2
	}
	for range times {
		all = nil
		r := logscan.Read(t.Context(), files, parse)
		for r.More() {
			all = append(all, *r.Item())
		}
		r.Close()
		if err := r.Err(); err != nil {
			return all, err
		}
	}
	return all, nil
}

func recordSeconds(all []item) (out []int) {
	for i := range all {
		if !all[i].Time.IsZero() {
			out = append(out, all[i].N)
		}
	}
	return out
}

// Records must be extracted byte for byte from every log format in logscantest.Forms.
func TestWrappedLogFormats(t *testing.T) {
	log := logOf(1, 2, 3, 4, 5)

	want := strings.Split(strings.TrimSpace(string(log)), "\n")
	for _, form := range logscantest.Forms {
		t.Run(form.Name, func(t *testing.T) {
			// Convert the log as if it were hash-chained, so that the conversion does not
			// modify the records.
			all, err := read(t, logscan.Source{Paths: []string{writeLog(t, form.Convert(log, true))}})
			if err != nil {
				t.Fatal(err)
			}

			var got []string
			for i := range all {
				if all[i].N > 0 { // skip other programs' lines
					got = append(got, all[i].line)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %d records, want %d: %.300q", len(got), len(want), got)
			}

			last := all[len(all)-1]
			if form.Name == "NUL tail" && last.state != logscan.Zeros {
				t.Errorf("last line state = %v, want Zeros", last.state)
			}
		})
	}
}

// In each case, the want field lists the extracted lines, separated by "|". A record
// extends from the first { to the last }, or to the end of the line if there is no }.
// "2026Z" is a placeholder for the container runtime's timestamp.
func TestContainerFraming(t *testing.T) {
	for name, c := range map[string]struct{ log, want string }{
		"kubectl logs --prefix --timestamps": {
			log:  `[pod/signet-0/signet] 2026-12-18T15:21:04.601545000Z {"v":1}`,
			want: `{"v":1}`,
		},
		"containerd, interleaved fragments of two streams": {
			log: "t0 stdout F x\n" +
				"2026Z stdout P {\"a\":\n" +
				"2026Z stderr P {\"b\":\n" +
				"2026Z stdout P 1,\n" +
				"2026Z stderr F 2}\n" +
				"2026Z stdout F \"c\":3}",
			want: `|{"b":2}|{"a":1,"c":3}`,
		},
		"CRI-O with tags": {
			log:  "2026Z stdout P:x {\"a\"\n2026Z stdout F:y :1}",
			want: `{"a":1}`,
		},
		"Docker, two streams": {
			log: `{"log":"{\"a\":","stream":"stdout","time":"t"}` + "\n" +
				`{"log":"x\n","stream":"stderr","time":"t"}` + "\n" +
				`{"log":"1}\n","stream":"stdout","time":"t"}`,
			want: `|{"a":1}`,
		},
		"Fluent Bit, rejoined line with a prefix": {
			log:  `{"log":"vault: {\"a\":1}","stream":"stdout","logtag":"P"}`,
			want: `{"a":1}`,
		},
		"Fluent Bit, later fragment that is valid JSON": {
			log: `{"log":"{\"a\":","stream":"stdout","_p":"P"}` + "\n" +
				`{"log":"{}","stream":"stdout","_p":"P"}` + "\n" +
				`{"log":"}","stream":"stdout","_p":"F"}`,
			want: `{"a":{}}`,
		},
		"journald, line over LineMax": {
			log: `{"MESSAGE":"{\"a\":","_STREAM_ID":"s","_LINE_BREAK":"line-max"}` + "\n" +
				`{"MESSAGE":"1}","_STREAM_ID":"s"}`,
			want: `{"a":1}`,
		},
		"Docker's journald driver": {
			log: `{"MESSAGE":"{\"a\":","CONTAINER_PARTIAL_ID":"p","CONTAINER_PARTIAL_LAST":"false"}` + "\n" +
				`{"MESSAGE":"1}","CONTAINER_PARTIAL_ID":"p","CONTAINER_PARTIAL_LAST":"true"}`,
			want: `{"a":1}`,
		},
		"Docker with attributes":         {log: `{"log":"{\"a\":1}\r\n","stream":"stdout","attrs":{"tag":"x"},"time":"t"}`, want: `{"a":1}`},
		"wrapper that is not valid JSON": {log: `{"x":NaN,"b":{"a":1}}`, want: `{"a":1}`},
		"record with a log member":       {log: `{"log":"x","a":1}`, want: `{"log":"x","a":1}`},
		"RFC 3164":                       {log: `<134>Dec 18 15:21:04 host signet[12]: {"a":1}`, want: `{"a":1}`},
		"surrounding whitespace":         {log: "  {\"a\":1} \t", want: `{"a":1}`},
		"two spaces":                     {log: `2026Z stdout  {"a":1}`, want: `{"a":1}`},
		"date without container framing": {log: `2026-12-18 stdout`, want: ``},
		"truncated":                      {log: `{"a":{"b":1},"c`, want: `{"a":{"b":1}`},
		"truncated before any }":         {log: `{"a":"b`, want: `{"a":"b`},
		"truncated, then another record": {log: `{"a":"b{"c":1}`, want: `{"a":"b{"c":1}`},
		"first fragment only":            {log: "2026Z stdout P {\"a\"", want: ""},
	} {
		all, err := read(t, logscan.Source{Paths: []string{logscan.Stdin}, Stdin: strings.NewReader(c.log)})
		var texts []string
		for i := range all {
			texts = append(texts, all[i].line)
		}
		if got := strings.Join(texts, "|"); err != nil || got != c.want {
			t.Errorf("%s: got %q, want %q (error: %v)", name, got, c.want, err)
		}
	}
}

// A record on stderr must remain intact when it appears between the fragments of an
// oversized line on stdout, which is reported.
func TestOversizedFragmentedLine(t *testing.T) {
	record := `{"a":"` + strings.Repeat("b", 20) + `"}`
	log := `2026Z stdout P {"a":"` + strings.Repeat("x", logscan.MaxLine-26) + "\n" +
		"2026Z stdout P " + strings.Repeat("x", 21) + "\n" + // exceeds MaxLine by one byte
		"2026Z stderr F " + record + "\n" +
		"2026Z stdout F xxxx\n"
	files, err := logscan.Open(logscan.Source{Paths: []string{writeLog(t, []byte(log))}}, format)
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	var lost atomic.Int64
	r := logscan.Read(t.Context(), files, func(l *logscan.Line, text *[]byte) (time.Time, bool) {
		// Retain Text without copying it, as a Parser is allowed to do. The test then fails
		// if the Reader overwrites it with the last fragment of the long line.
		*text = l.Text
		if l.Loss != "" {
			lost.Add(1)
		}
		return time.Time{}, l.Loss == ""
	})
	defer r.Close()
	if !r.More() || string(*r.Item()) != record {
		t.Errorf("first record = %q, want %q (error: %v)", *r.Item(), record, r.Err())
	}
	expect.Equal(t, "lost lines", lost.Load(), 1)
}

// Files, a pipe and standard input are merged chronologically. With a TempDir, all of them
// can be read twice, and no copies are left behind.
func TestSourcesAreMergedByTime(t *testing.T) {
	noRecords := writeLog(t, []byte("nothing\n"))
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}

	for _, tempDir := range []string{"", t.TempDir()} {
		written := make(chan error, 1)
		go func() { written <- os.WriteFile(pipe, logOf(30, 32), 0o600) }()

		all, err := read(t, logscan.Source{
			Paths: []string{
				writeLog(t, logOf(21, 23, 31, 40)), writeLog(t, logscantest.Gzip(logOf(20, 22, 24))), noRecords, logscan.Stdin, pipe, writeLog(t, logOf(10, 12)),
			},
			Stdin:   bytes.NewReader(logOf(8, 11, 13, 35)),
			TempDir: tempDir,
		})

		want := []int{8, 10, 11, 12, 13, 20, 21, 22, 23, 24, 30, 31, 32, 35, 40}
		if got := recordSeconds(all); err != nil || !slices.Equal(got, want) {
			t.Errorf("got %v, want %v (error: %v)", got, want, err)
		}
		if err := <-written; err != nil {
			t.Error(err)
		}

		if tempDir == "" {
			continue
		}
		if left, err := os.ReadDir(tempDir); err != nil || len(left) > 0 {
			t.Errorf("leftover temporary files: %v (error: %v)", left, err)
		}
	}
}

// After a TruncatedError, the Reader can continue with the other files.
func TestContinuesAfterTruncatedFile(t *testing.T) {
	intact := writeLog(t, logOf(1, 5))
	gzipped := logscantest.Gzip(logOf(2, 4))
	damaged := writeLog(t, gzipped[:len(gzipped)-8]) // drop the checksum and length
	files, err := logscan.Open(logscan.Source{Paths: []string{intact, damaged}}, format)
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	r := logscan.Read(t.Context(), files, func(l *logscan.Line, to *item) (time.Time, bool) {
		at, _ := parse(l, to)
		return at, l.File == intact // ignore whatever the damaged file yields
	})
	defer r.Close()
	var got []item
	readToErrorOrEnd := func() {
		for r.More() {
			got = append(got, *r.Item())
		}
	}

	readToErrorOrEnd()
	if _, truncated := errors.AsType[*logscan.TruncatedError](r.Err()); !truncated {
		t.Errorf("got %v, want a TruncatedError", r.Err())
	}

	readToErrorOrEnd() // calling More again clears the error
	if !slices.Equal(recordSeconds(got), []int{1, 5}) || r.Err() != nil {
		t.Errorf("intact file: got records %v, want 1 and 5 (error: %v)", recordSeconds(got), r.Err())
	}
}

// Each case places very short or very long lines between two records. The file ends with
// zero, one or several newlines.
func TestLinesOfAnyLength(t *testing.T) {
	const tooLong = "too long"
	const bufferSize = 256 << 10 // bufferLen in line.go
	x := func(n int) string { return strings.Repeat("x", n) }

	// The "buffer size" case puts a newline just after, exactly at, and just before the end
	// of the buffer.
	for name, between := range map[string][]string{
		"empty":           make([]string, 3_000),
		"one byte":        slices.Repeat([]string{"x"}, 3_000),
		"buffer size":     {x(bufferSize), x(bufferSize - 1), x(bufferSize - 2), "", "x"},
		"several buffers": {x(4 * bufferSize), "", "x"},
		tooLong:           {x(logscan.MaxLine + 1), "", "x"},
	} {
		texts := slices.Concat([]string{`{"N":1}`}, between, []string{`{"N":2}`})
		var want []int // line numbers of the non-empty lines
		for i, text := range texts {
			if text != "" {
				want = append(want, i+1)
			}
		}
		wantTooLong := 0
		ends := []string{"\n", "", "\n\n\n"}
		if name == tooLong {
			wantTooLong = 1
			ends = ends[:1] // test only one ending, because each takes a second
		}

		for _, end := range ends {
			all, err := read(t, logscan.Source{Paths: []string{writeLog(t, []byte(strings.Join(texts, "\n")+end))}})
			var got []int
			gotTooLong := 0
			for i := range all {
				got = append(got, all[i].number)
				if all[i].state == logscan.TooLong {
					gotTooLong++
				}
			}

			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s: got %d lines, want %d with matching numbers (error: %v)", name, len(got), len(want), err)
			}
			if gotTooLong != wantTooLong {
				t.Errorf("%s: got %d oversized lines, want %d", name, gotTooLong, wantTooLong)
			}

			last := all[len(all)-1]
			unterminated := last.state == logscan.Unterminated
			if wantUnterminated := end == ""; unterminated != wantUnterminated {
				t.Errorf("%s, file ending in %q: unexpected last line state %v", name, end, last.state)
			}
		}
	}
}

// Sorting must preserve the original line numbers. It must also keep records with equal
// timestamps in file order, because nothing else indicates which came first.
func TestSortsReverseChronologicalLog(t *testing.T) {
	log := logOf(9, 8, 8, 3, 1)
	want := []string{"1 on line 5", "3 on line 4", "8 on line 2", "8 on line 3", "9 on line 1"}
	for name, content := range map[string][]byte{"plain": log, "gzip": logscantest.Gzip(log)} {
		for _, source := range []logscan.Source{
			{Paths: []string{writeLog(t, content)}},
			{Paths: []string{logscan.Stdin}, Stdin: bytes.NewReader(content)},
		} {
			all, err := read(t, source)
			var got []string
			for i := range all {
				got = append(got, fmt.Sprintf("%d on line %d", all[i].N, all[i].number))
			}
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s, %s: got %q, want %q (error: %v)", name, source.Paths[0], got, want, err)
			}
		}
	}
}

// TestExportNewestFirst reads an export from a log store. The export is a single line of
// several megabytes.
func TestExportNewestFirst(t *testing.T) {
	var log bytes.Buffer
	var want []int
	for n := 41; n > 0; n -= 2 {
		log.Write(logOf(n))
		want = append(want, n)
	}
	slices.Reverse(want)
	texts := slices.Collect(strings.Lines(log.String()))
	export, err := json.Marshal(map[string][]string{"events": texts})
	if err != nil {
		t.Fatal(err)
	}
	all, err := read(t, logscan.Source{Paths: []string{writeLog(t, export)}})
	if err != nil {
		t.Fatal(err)
	}
	got := recordSeconds(all)
	if len(export) < 2<<20 {
		t.Errorf("the export has %d bytes, want at least 2 MiB", len(export))
	}
	expect.Equal(t, "records", got, want)
}

// One oversized entry in an export must not hide the other records.
func TestLongLargeExport(t *testing.T) {
	realtest.Long(t)
	long := strings.Repeat("x", logscan.MaxLine+1)
	before, after := strings.TrimSpace(string(logOf(2))), strings.TrimSpace(string(logOf(3)))

	for name, member := range map[string]string{
		"string": `{"message":"` + long + `"}`,
		"record": `{"N":1,"Text":"` + long + `"}`,
	} {
		t.Run(name, func(t *testing.T) {
			export := `{"took":1,"hits":{"tags":["a"],"hits":[` + "\n" + before + "," + member + ",\n" + after + `]},"status":"done"}`
			all, err := read(t, logscan.Source{Paths: []string{writeLog(t, []byte(export))}})
			tooLong := 0
			for i := range all {
				if all[i].state == logscan.TooLong {
					tooLong++
				}
			}
			if err != nil {
				t.Fatal(err)
			}

			got := recordSeconds(all)
			expect.Equal(t, "records", got, []int{2, 3})
			expect.Equal(t, "oversized lines", tooLong, 1)
			if last := all[len(all)-1]; last.number != 3 {
				t.Errorf("last record is on line %d, want 3", last.number)
			}
		})
	}
}

// The time span and the line count must include lines that the Parser skips.
func TestSpan(t *testing.T) {
	files, err := logscan.Open(logscan.Source{Paths: []string{writeLog(t, logOf(2, 4)), writeLog(t, logOf(1, 3))}}, format)
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	keepNone := func(l *logscan.Line, _ *int) (time.Time, bool) { return positionOf(l.Text).At, false }
	r := logscan.Read(t.Context(), files, keepNone)
	defer r.Close()
	if r.More() {
		t.Error("More returned a skipped line")
	}
	span, n := r.Span()
	want := logscan.Span{From: noon.Add(time.Second), To: noon.Add(4 * time.Second)}
	if r.Err() != nil {
		t.Fatal(r.Err())
	}
	expect.Equal(t, "lines", n, 4)
	expect.Equal(t, "span.From", span.From, want.From)
	expect.Equal(t, "span.To", span.To, want.To)
}

// The reported progress must increase until it reaches the size of the files on disk. The
// reported total must be that size, or 0 for standard input.
func TestProgress(t *testing.T) {
	// The Reader must not reach the end of the log before the first call to Progress. It
	// reads at most 768 lines ahead, so the log has 1,000 short lines followed by long lines
	// that overflow the read buffer.
	var seconds []int
	for n := range 1000 {
		seconds = append(seconds, 2*n)
	}
	log := logOf(append(seconds, 2001, 2003, 2005, 2007, 2009, 2011)...)
	gzipped := logscantest.Gzip(logOf(2, 4))
	size := int64(len(log) + len(gzipped))

	for name, c := range map[string]struct {
		files       []string
		done, total int64
	}{
		"plain and gzip": {files: []string{writeLog(t, log), writeLog(t, gzipped)}, done: size, total: size},
		"standard input": {files: []string{logscan.Stdin}, done: int64(len(log)), total: 0},
	} {
		t.Run(name, func(t *testing.T) {
			var doneValues, totalValues []int64
			progress := func(done, total int64) {
				doneValues = append(doneValues, done)
				totalValues = append(totalValues, total)
			}

			if _, err := read(t, logscan.Source{Paths: c.files, Stdin: bytes.NewReader(log), Progress: progress}); err != nil {
				t.Fatal(err)
			}
			if len(doneValues) < 2 {
				t.Fatalf("got progress %v, want at least two values", doneValues)
			}
			if !slices.IsSorted(doneValues) {
				t.Errorf("got progress %v, want it never to fall", doneValues)
			}
			expect.Equal(t, "final progress", doneValues[len(doneValues)-1], c.done)
			expect.Equal(t, "total", totalValues[0], c.total)
		})
	}
}

func TestUnsupportedFormats(t *testing.T) {
	tar := string(make([]byte, 257)) + "ustar\x0000" // tar's magic is at offset 257
	for command, content := range map[string]string{
		"xz -dk":    "\xfd7zXZ\x00\x00",
		"bzip2 -dk": "BZh91AY",
		"zstd -dk":  "\x28\xb5\x2f\xfd\x04",
		"unzip":     "PK\x03\x04\x14",
		"tar -xf":   tar,
	} {
		path := writeLog(t, []byte(content))
		_, err := logscan.Open(logscan.Source{Paths: []string{path}}, format)
		if want := command + " " + path; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestOpenErrors(t *testing.T) {
	good := writeLog(t, logOf(1))
	dir := t.TempDir()
	badGzip := writeLog(t, []byte("\x1f\x8bxxxxxxxxxxxxxxxx"))
	for want, paths := range map[string][]string{
		"no files specified": nil,
		"no such file":       {good, filepath.Join(dir, "absent")},
		"is a directory":     {good, dir},
		"decompressing":      {good, badGzip},
		"no standard input":  {logscan.Stdin},
	} {
		if _, err := logscan.Open(logscan.Source{Paths: paths}, format); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// PowerShell encodes redirected program output as UTF-16.
func TestUTF16(t *testing.T) {
	for _, bom := range []string{"\xff\xfe", "\xfe\xff"} {
		path := writeLog(t, []byte(bom+"{\x00}\x00"))
		if _, err := logscan.Open(logscan.Source{Paths: []string{path}}, format); err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
			t.Errorf("BOM %q: got %v, want an error suggesting UTF-8", bom, err)
		}
	}
}

// More and Close must return on cancellation even if standard input is open and idle.
func TestCancelWithIdleStdin(t *testing.T) {
	in, out := io.Pipe()
	defer out.Close() //nolint:errcheck // it never fails
	go func() { _, _ = out.Write(bytes.Repeat(logOf(2), 100_000)) }()
	files, err := logscan.Open(logscan.Source{Paths: []string{logscan.Stdin}, Stdin: in}, format)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := logscan.Read(ctx, files, parse)
	for r.More() {
		cancel()
	}
	if !errors.Is(r.Err(), context.Canceled) {
		t.Error(r.Err())
	}
	r.Close()
}

// HasRecordsFrom must return true for a systemd unit that wrote records to one file, even
// if a later, unsorted file contains only non-record output from that unit.
func TestOriginsAcrossFiles(t *testing.T) {
	entry := func(unit string, text []byte) string {
		return fmt.Sprintf(`{"_SYSTEMD_UNIT":%q,"MESSAGE":%q}`+"\n", unit, bytes.TrimSpace(text))
	}
	older := entry("one", logOf(2))
	newer := entry("two", logOf(60)) + entry("one", []byte("hello")) + entry("three", []byte("hello")) + entry("two", logOf(40))
	files, err := logscan.Open(logscan.Source{Paths: []string{writeLog(t, []byte(older)), writeLog(t, []byte(newer))}}, format)
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	r := logscan.Read(t.Context(), files, parse)
	defer r.Close()

	var all []item
	for r.More() {
		all = append(all, *r.Item())
	}

	if got := recordSeconds(all); r.Err() != nil || !slices.Equal(got, []int{2, 40, 60}) {
		t.Fatalf("got records %v, want 2, 40 and 60 (error: %v)", got, r.Err())
	}
	for unit, want := range map[string]bool{"one": true, "two": true, "three": false} {
		if got := r.HasRecordsFrom(unit); got != want {
			t.Errorf("HasRecordsFrom(%s) = %t, want %t", unit, got, want)
		}
	}
}
