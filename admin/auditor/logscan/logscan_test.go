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
	"syscall"
	"testing"
	"time"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/logscan/logscantest"
	"signet/testutil/filetest"
)

var noon = time.Date(2026, 11, 27, 12, 0, 0, 0, time.UTC)

type record struct {
	Time time.Time
	N    int // the seconds from noon to Time
	// Text is long if N is odd, and "" otherwise. It has characters that programs escape in JSON, or cut in two.
	Text string
}

// logOf returns a log with a record for each of the seconds after noon.
func logOf(seconds ...int) []byte {
	var b bytes.Buffer
	for _, n := range seconds {
		r := record{Time: noon.Add(time.Duration(n) * time.Second), N: n}
		if n%2 == 1 {
			r.Text = strings.Repeat("ä\"", 20_000)
		}
		line, err := json.Marshal(r)
		if err != nil {
			panic(err) // every record can be written as JSON
		}
		b.Write(append(line, '\n'))
	}
	return b.Bytes()
}

func file(t *testing.T, content []byte) string {
	t.Helper()
	return filetest.New(t, "log", content)
}

// The records have a member N, or a in the shorter tests.
var format = logscan.Format{Log: "a log", IsRecord: isRecord, PositionOf: positionOf}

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
	record // the zero value if the line has none

	line   string
	state  logscan.State
	number int
}

// parse keeps every line.
func parse(l *logscan.Line, to *item) (at time.Time, keep bool) {
	*to = item{line: string(l.Text), state: l.State, number: l.Line}
	if json.Unmarshal(l.Text, &to.record) != nil {
		to.record = record{}
	}
	return to.Time, true
}

// read returns all lines of a log. With a TempDir it reads the log twice, because that makes it possible for all sources.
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

func seconds(all []item) (out []int) {
	for i := range all {
		if !all[i].Time.IsZero() {
			out = append(out, all[i].N)
		}
	}
	return out
}

// TestForms: each record must come out byte for byte, whatever a form puts around it.
func TestForms(t *testing.T) {
	log := logOf(1, 2, 3, 4, 5)
	want := strings.Split(strings.TrimSpace(string(log)), "\n")
	for _, form := range logscantest.Forms {
		t.Run(form.Name, func(t *testing.T) {
			// true = the form must not change the records themselves.
			all, err := read(t, logscan.Source{Paths: []string{file(t, form.Convert(log, true))}})
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for i := range all {
				if all[i].N > 0 { // the form may add lines of other programs, which have no N
					got = append(got, all[i].line)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%d records instead of %d: %.300q", len(got), len(want), got)
			}
			last := all[len(all)-1]
			if form.Name == "NUL tail" && last.state != logscan.Zeros {
				t.Errorf("the state of the last line is %v, want Zeros", last.state)
			}
		})
	}
}

// TestFromContainers reads lines as container runtimes and other programs write them. want has the text of each line,
// with a | between two, which is empty for a line without a record. A record goes from the first { of its line to the
// last }, or to its end if it was cut off. The runtimes write a time first, such as 2026Z here.
func TestFromContainers(t *testing.T) {
	for name, c := range map[string]struct{ log, want string }{
		"kubectl logs --prefix --timestamps": {
			log:  `[pod/signet-0/signet] 2026-12-18T15:21:04.601545000Z {"v":1}`,
			want: `{"v":1}`,
		},
		"containerd, two streams with lines in parts": {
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
		"Docker with attributes":        {log: `{"log":"{\"a\":1}\r\n","stream":"stdout","attrs":{"tag":"x"},"time":"t"}`, want: `{"a":1}`},
		"a record with a member log":    {log: `{"log":"x","a":1}`, want: `{"log":"x","a":1}`},
		"RFC 3164":                      {log: `<134>Dec 18 15:21:04 host signet[12]: {"a":1}`, want: `{"a":1}`},
		"blanks around it":              {log: "  {\"a\":1} \t", want: `{"a":1}`},
		"two blanks":                    {log: `2026Z stdout  {"a":1}`, want: `{"a":1}`},
		"a date and no container":       {log: `2026-12-18 stdout`, want: ``},
		"cut off":                       {log: `{"a":{"b":1},"c`, want: `{"a":{"b":1}`},
		"cut off before any }":          {log: `{"a":"b`, want: `{"a":"b`},
		"cut off, then another record":  {log: `{"a":"b{"c":1}`, want: `{"a":"b{"c":1}`},
		"a first part without the rest": {log: "2026Z stdout P {\"a\"", want: ""},
	} {
		all, err := read(t, logscan.Source{Paths: []string{logscan.Stdin}, Stdin: strings.NewReader(c.log)})
		var texts []string
		for i := range all {
			texts = append(texts, all[i].line)
		}
		if got := strings.Join(texts, "|"); err != nil || got != c.want {
			t.Errorf("%s: %q, want %q, %v", name, got, c.want, err)
		}
	}
}

// TestTooLongInParts: a program writes a line of more than MaxLine bytes to standard output, which a container runtime
// cuts into parts. Between the parts, it writes a record to standard error, which must come out unchanged.
func TestTooLongInParts(t *testing.T) {
	record := `{"a":"` + strings.Repeat("b", 20) + `"}`
	log := "2026Z stdout P " + strings.Repeat("x", logscan.MaxLine-20) + "\n" +
		"2026Z stdout P " + strings.Repeat("x", 21) + "\n" + // makes the line one byte longer than MaxLine
		"2026Z stderr F " + record + "\n" +
		"2026Z stdout F xxxx\n"
	files, err := logscan.Open(logscan.Source{Paths: []string{file(t, []byte(log))}}, format)
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	r := logscan.Read(t.Context(), files, func(l *logscan.Line, text *[]byte) (time.Time, bool) {
		// Text is kept without a copy, as a Parser may do. So the test fails if the Reader writes the last part of the
		// long line over the record.
		*text = l.Text
		return time.Time{}, true
	})
	defer r.Close()
	if !r.More() || string(*r.Item()) != record {
		t.Errorf("the first record is %q, want %q, %v", *r.Item(), record, r.Err())
	}
}

// TestMergedByTime reads files of several machines, a pipe and standard input, in any order. With a TempDir, the pipe and
// standard input can be read twice, and their copies must be gone at the end.
func TestMergedByTime(t *testing.T) {
	noRecords := file(t, []byte("nothing\n"))
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tempDir := range []string{"", t.TempDir()} {
		written := make(chan error, 1)
		go func() { written <- os.WriteFile(pipe, logOf(30, 32), 0o600) }()
		all, err := read(t, logscan.Source{
			Paths: []string{
				file(t, logOf(21, 23, 31, 40)), file(t, logscantest.Packed(logOf(20, 22, 24))), noRecords, logscan.Stdin, pipe, file(t, logOf(10, 12)),
			},
			Stdin:   bytes.NewReader(logOf(8, 11, 13, 35)),
			TempDir: tempDir,
		})
		want := []int{8, 10, 11, 12, 13, 20, 21, 22, 23, 24, 30, 31, 32, 35, 40}
		if got := seconds(all); err != nil || !slices.Equal(got, want) {
			t.Errorf("%v, want %v, %v", got, want, err)
		}
		if err := <-written; err != nil {
			t.Error(err)
		}
		if tempDir == "" {
			continue
		}
		if left, err := os.ReadDir(tempDir); err != nil || len(left) > 0 {
			t.Errorf("left behind: %v, %v", left, err)
		}
	}
}

// TestOneFileIsDamaged reads a whole file and a gzip file that was cut off. After the error Cut, a Reader can go on with
// the other files.
func TestOneFileIsDamaged(t *testing.T) {
	whole := file(t, logOf(1, 5))
	packed := logscantest.Packed(logOf(2, 4))
	cut := file(t, packed[:len(packed)-8]) // without the checksum and the length
	files, err := logscan.Open(logscan.Source{Paths: []string{whole, cut}}, format)
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	r := logscan.Read(t.Context(), files, func(l *logscan.Line, to *item) (time.Time, bool) {
		at, _ := parse(l, to)
		return at, l.File == whole // how much comes out of the damaged file does not matter
	})
	defer r.Close()
	var got []item
	readToErrorOrEnd := func() {
		for r.More() {
			got = append(got, *r.Item())
		}
	}
	readToErrorOrEnd()
	if _, isCut := errors.AsType[*logscan.Cut](r.Err()); !isCut {
		t.Errorf("the damage is not reported: %v", r.Err())
	}
	readToErrorOrEnd() // where Err returns nil again
	if !slices.Equal(seconds(got), []int{1, 5}) || r.Err() != nil {
		t.Errorf("the whole file's records are %v, want 1 and 5, %v", seconds(got), r.Err())
	}
}

// TestLinesOfAnyLength puts very short and very long lines between two records. The file may end with a newline, without
// one, or with empty lines.
func TestLinesOfAnyLength(t *testing.T) {
	const tooLong = "too long"
	const readAtOnce = 256 << 10 // bufferLen in line.go
	x := func(n int) string { return strings.Repeat("x", n) }
	// In the case "of a buffer", the newline of a line is the first byte that does not fit into the buffer, the last byte
	// that fits, or the byte before.
	for name, between := range map[string][]string{
		"empty":           make([]string, 3_000),
		"of one byte":     slices.Repeat([]string{"x"}, 3_000),
		"of a buffer":     {x(readAtOnce), x(readAtOnce - 1), x(readAtOnce - 2), "", "x"},
		"of many buffers": {x(4 * readAtOnce), "", "x"},
		tooLong:           {x(logscan.MaxLine + 1), "", "x"},
	} {
		texts := slices.Concat([]string{`{"N":1}`}, between, []string{`{"N":2}`})
		var want []int // of the lines that are not empty
		for i, text := range texts {
			if text != "" {
				want = append(want, i+1)
			}
		}
		wantTooLong := 0
		ends := []string{"\n", "", "\n\n\n"}
		if name == tooLong {
			wantTooLong = 1
			ends = ends[:1] // to save time: so long a line takes a second
		}
		for _, end := range ends {
			all, err := read(t, logscan.Source{Paths: []string{file(t, []byte(strings.Join(texts, "\n")+end))}})
			var got []int
			gotTooLong := 0
			for i := range all {
				got = append(got, all[i].number)
				if all[i].state == logscan.TooLong {
					gotTooLong++
				}
			}
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s: %d lines, want %d with their numbers, %v", name, len(got), len(want), err)
			}
			if gotTooLong != wantTooLong {
				t.Errorf("%s: %d lines are too long, want %d", name, gotTooLong, wantTooLong)
			}
			last := all[len(all)-1]
			isUnended := last.state == logscan.Unended
			if wantUnended := end == ""; isUnended != wantUnended {
				t.Errorf("%s, the file ends in %q: the state of the last line is %v", name, end, last.state)
			}
		}
	}
}

// TestNewestFirst: each record must have the number of its line in the original file. Records of the same time must stay
// in the order of the file, because nothing else says which of them is older.
func TestNewestFirst(t *testing.T) {
	log := logOf(9, 8, 8, 3, 1)
	want := []string{"1 in line 5", "3 in line 4", "8 in line 2", "8 in line 3", "9 in line 1"}
	for name, content := range map[string][]byte{"plain": log, "packed": logscantest.Packed(log)} {
		for _, source := range []logscan.Source{
			{Paths: []string{file(t, content)}},
			{Paths: []string{logscan.Stdin}, Stdin: bytes.NewReader(content)},
		} {
			all, err := read(t, source)
			var got []string
			for i := range all {
				got = append(got, fmt.Sprintf("%d in line %d", all[i].N, all[i].number))
			}
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s, %s: %q, want %q, %v", name, source.Paths[0], got, want, err)
			}
		}
	}
}

// TestExportNewestFirst reads an export of several MB on one line.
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
	all, err := read(t, logscan.Source{Paths: []string{file(t, export)}})
	if got := seconds(all); err != nil || len(export) < 2<<20 || !slices.Equal(got, want) {
		t.Errorf("of %d bytes: %v, want %v, %v", len(export), got, want, err)
	}
}

// TestLargeExport reads exports of one JSON value that is longer than the longest line, because one member is. The other
// records must come out.
func TestLargeExport(t *testing.T) {
	long := strings.Repeat("x", logscan.MaxLine+1)
	before, after := strings.TrimSpace(string(logOf(2))), strings.TrimSpace(string(logOf(3)))
	for name, member := range map[string]string{
		"a text":   `{"message":"` + long + `"}`,
		"a record": `{"N":1,"Text":"` + long + `"}`,
	} {
		export := `{"took":1,"hits":{"tags":["a"],"hits":[` + "\n" + before + "," + member + ",\n" + after + `]},"status":"done"}`
		all, err := read(t, logscan.Source{Paths: []string{file(t, []byte(export))}})
		tooLong := 0
		for i := range all {
			if all[i].state == logscan.TooLong {
				tooLong++
			}
		}
		if got := seconds(all); err != nil || !slices.Equal(got, []int{2, 3}) || tooLong != 1 {
			t.Errorf("%s: records %v, want 2 and 3, and %d lines that are too long, want 1, %v", name, got, tooLong, err)
		}
		if last := all[len(all)-1]; last.number != 3 {
			t.Errorf("%s: the last record is in line %d, want 3", name, last.number)
		}
	}
}

// TestSpan: the span and the number of lines include those that the Parser does not keep.
func TestSpan(t *testing.T) {
	files, err := logscan.Open(logscan.Source{Paths: []string{file(t, logOf(2, 4)), file(t, logOf(1, 3))}}, format)
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	keepNone := func(l *logscan.Line, _ *int) (time.Time, bool) { return positionOf(l.Text).At, false }
	r := logscan.Read(t.Context(), files, keepNone)
	defer r.Close()
	if r.More() {
		t.Error("More returns a line that was not kept")
	}
	span, n := r.Span()
	want := logscan.Span{From: noon.Add(time.Second), To: noon.Add(4 * time.Second)}
	if r.Err() != nil || n != 4 || !span.From.Equal(want.From) || !span.To.Equal(want.To) {
		t.Errorf("%d lines with the span %v, want 4 with %v, %v", n, span, want, r.Err())
	}
}

// TestProgress: done must ascend to the size of all files, where a packed file counts with its packed size. total must be
// the same size, or 0 for standard input.
func TestProgress(t *testing.T) {
	// To see done ascend, the Reader must not have read the whole log before the first call of Progress. It reads at most
	// a hundred lines ahead. So behind 200 short lines there are long ones, which do not fit into its buffer.
	var all []int
	for n := range 200 {
		all = append(all, 2*n)
	}
	log := logOf(append(all, 401, 403, 405, 407, 409, 411)...)
	packed := logscantest.Packed(logOf(2, 4))
	size := int64(len(log) + len(packed))
	for name, c := range map[string]struct {
		files       []string
		done, total int64
	}{
		"plain and packed": {files: []string{file(t, log), file(t, packed)}, done: size, total: size},
		"standard input":   {files: []string{logscan.Stdin}, done: int64(len(log)), total: 0},
	} {
		var dones, totals []int64
		progress := func(done, total int64) {
			dones = append(dones, done)
			totals = append(totals, total)
		}
		if _, err := read(t, logscan.Source{Paths: c.files, Stdin: bytes.NewReader(log), Progress: progress}); err != nil {
			t.Fatal(err)
		}
		if len(dones) < 2 || !slices.IsSorted(dones) || dones[len(dones)-1] != c.done || totals[0] != c.total {
			t.Errorf("%s: %v of %v, want %d of %d in the end", name, dones, totals, c.done, c.total)
		}
	}
}

func TestPacked(t *testing.T) {
	tar := string(make([]byte, 257)) + "ustar\x0000" // the magic bytes of tar are at offset 257
	for command, content := range map[string]string{
		"xz -dk":    "\xfd7zXZ\x00\x00",
		"bzip2 -dk": "BZh91AY",
		"zstd -dk":  "\x28\xb5\x2f\xfd\x04",
		"unzip":     "PK\x03\x04\x14",
		"tar -xf":   tar,
	} {
		path := file(t, []byte(content))
		_, err := logscan.Open(logscan.Source{Paths: []string{path}}, format)
		if want := command + " " + path; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestRefusedFiles(t *testing.T) {
	good := file(t, logOf(1))
	dir := t.TempDir()
	badGzip := file(t, []byte("\x1f\x8bxxxxxxxxxxxxxxxx"))
	for want, paths := range map[string][]string{
		"no file":           nil,
		"no such file":      {good, filepath.Join(dir, "absent")},
		"it is a directory": {good, dir},
		"unpacking":         {good, badGzip},
		"no standard input": {logscan.Stdin},
	} {
		if _, err := logscan.Open(logscan.Source{Paths: paths}, format); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// TestUTF16: PowerShell writes the output of other programs in UTF-16.
func TestUTF16(t *testing.T) {
	for _, mark := range []string{"\xff\xfe", "\xfe\xff"} {
		path := file(t, []byte(mark+"{\x00}\x00"))
		if _, err := logscan.Open(logscan.Source{Paths: []string{path}}, format); err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
			t.Errorf("%q: %v", mark, err)
		}
	}
}

// TestSilentStdin: a standard input stays open without a further line. More and Close must return when the reading is
// cancelled.
func TestSilentStdin(t *testing.T) {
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

// TestOriginsOfSeveralFiles: one file has records of a unit. It stays their origin although a later file, which has to be
// sorted, has only another text of that unit.
func TestOriginsOfSeveralFiles(t *testing.T) {
	entry := func(unit string, text []byte) string {
		return fmt.Sprintf(`{"_SYSTEMD_UNIT":%q,"MESSAGE":%q}`+"\n", unit, bytes.TrimSpace(text))
	}
	older := entry("one", logOf(2))
	newer := entry("two", logOf(60)) + entry("one", []byte("hello")) + entry("three", []byte("hello")) + entry("two", logOf(40))
	files, err := logscan.Open(logscan.Source{Paths: []string{file(t, []byte(older)), file(t, []byte(newer))}}, format)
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
	if got := seconds(all); r.Err() != nil || !slices.Equal(got, []int{2, 40, 60}) {
		t.Fatalf("records %v, want 2, 40 and 60, %v", got, r.Err())
	}
	for unit, want := range map[string]bool{"one": true, "two": true, "three": false} {
		if got := r.HasRecordsOf(unit); got != want {
			t.Errorf("records of the unit %s: %t, want %t", unit, got, want)
		}
	}
}
