package logscan_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"signet/auditor/logscan"
	"signet/testutil/expect"
)

// losses reads a log in the given format, and returns the losses of its lines.
func losses(t *testing.T, log string, format logscan.Format) (all []string, err error) {
	t.Helper()
	files, err := logscan.Open(logscan.Source{Paths: []string{writeLog(t, []byte(log))}}, format)
	if err != nil {
		return nil, err
	}
	defer files.Close()

	r := logscan.Read(t.Context(), files, func(l *logscan.Line, loss *string) (time.Time, bool) {
		*loss = l.Loss
		return time.Time{}, l.Loss != ""
	})
	defer r.Close()
	for r.More() {
		all = append(all, *r.Item())
	}
	return all, r.Err()
}

// The bytes that are tested for a record stand in for CPU time.
func TestSearchIsLinear(t *testing.T) {
	const n = 5_000
	first := string(logOf(2))
	for name, test := range map[string]struct{ log, want string }{
		"braces":                       {log: first + strings.Repeat("{", 5*n)},
		"a few unclosed objects":       {log: first + strings.Repeat(`{"b":`, 100)},
		"unclosed objects":             {log: first + strings.Repeat(`{"b":`, n), want: "nested too deeply"},
		"unclosed objects in a string": {log: first + `{"b":"` + strings.Repeat(`{\"b\":`, n) + `"}`, want: "nested too deeply"},
		"closed objects":               {log: first + strings.Repeat(`{"b":`, n) + `{"N":4}` + strings.Repeat("}", n), want: "nested too deeply"},
		"records within records":       {log: first + strings.Repeat(`{"b":{"N":4},"c":{"N":6,"d":`, n/5) + "1" + strings.Repeat("}}", n/5), want: "nested too deeply"},
		"export of unclosed objects":   {log: strings.Repeat("{\n\"b\":", n), want: "nested too deeply"},
		"export of truncated entries":  {log: "[\n{},\n" + strings.Repeat("{\n\"b\":\""+strings.Repeat("x", 500)+"\n\"", 500)},
	} {
		t.Run(name, func(t *testing.T) {
			var tested atomic.Int64
			counting := format
			counting.IsRecord = func(object []byte) bool {
				tested.Add(int64(len(object)))
				return isRecord(object)
			}

			all, err := losses(t, test.log+"\n", counting)
			if err != nil {
				all = append(all, err.Error())
			}
			if got := strings.Join(all, "\n"); !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
				t.Errorf("got the losses %q, want %q", got, test.want)
			}
			if got, limit := tested.Load(), int64(300*len(test.log)); got > limit {
				t.Errorf("tested %d bytes, want at most %d", got, limit)
			}
		})
	}
}

func TestTooManyValuesAreALoss(t *testing.T) {
	const n = 500_000
	for name, test := range map[string]struct {
		line string
		want int
	}{
		"at the limit":       {line: `{"N":4,"b":[` + strings.Repeat("0,", n-2) + "0]}"},
		"commas in a string": {line: `{"N":4,"b":"` + strings.Repeat(",,", n) + `"}`},
		"past the limit":     {line: `{"N":4,"b":[` + strings.Repeat("0,", n-1) + "0]}", want: 1},
		"wrapped":            {line: `{"c":{"N":4,"b":[` + strings.Repeat("0,", n) + "0]}}", want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			all, err := losses(t, string(logOf(2))+test.line+"\n", format)
			must(t, err)
			expect.Equal(t, "losses", len(all), test.want)
		})
	}
}

func TestWideRecordHidesNoOther(t *testing.T) {
	wide := `{"N":4,"b":[` + strings.Repeat("0,", 500_000) + "0]}"
	files, err := logscan.Open(logscan.Source{Paths: []string{writeLog(t, []byte(`{"events":[{"N":2},`+wide+`,{"N":6}]}`))}}, format)
	must(t, err)
	defer files.Close()
	r := logscan.Read(t.Context(), files, func(l *logscan.Line, text *string) (time.Time, bool) {
		*text = string(l.Text) + l.Loss
		return time.Time{}, true
	})
	defer r.Close()

	var got []string
	for r.More() {
		got = append(got, *r.Item())
	}
	expect.Equal(t, "lines", got, []string{`{"N":2}`, "skipped an entry with more than 500,000 JSON values", `{"N":6}`})
}

// Without its newlines, another container's text looks like the fragments of one endless line.
func TestPlainTextIsNoOversizedLine(t *testing.T) {
	line := `{"log":"` + strings.Repeat("x", 128<<10) + ` {ok}","stream":"stderr"}` + "\n"
	all, err := losses(t, string(logOf(2))+strings.Repeat(line, 257), format)
	must(t, err)
	expect.Equal(t, "losses", len(all), 0)
}

func TestLargeLinesAreNotReadAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := bytes.Repeat([]byte(`{"N":2,"b":"`+strings.Repeat("x", 2<<20)+"\"}\n"), 3)
		files, err := logscan.Open(logscan.Source{Paths: []string{writeLog(t, log)}}, format)
		must(t, err)
		defer files.Close()
		var parsed atomic.Int64
		r := logscan.Read(t.Context(), files, func(*logscan.Line, *item) (time.Time, bool) {
			parsed.Add(1)
			return time.Time{}, true
		})
		defer r.Close()

		var got []int64
		for r.More() {
			synctest.Wait()
			got = append(got, parsed.Load())
		}
		expect.Equal(t, "lines parsed after each step", got, []int64{1, 2, 3})
	})
}

func TestTooManyFiles(t *testing.T) {
	_, err := logscan.Open(logscan.Source{Paths: slices.Repeat([]string{writeLog(t, logOf(2))}, 200_001)}, format)
	if want := "more than 200,000 files"; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
