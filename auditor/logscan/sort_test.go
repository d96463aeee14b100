package logscan_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"signet/auditor/logscan"
)

// padding moves a log beyond the part of its file that Open inspects.
var padding = append(bytes.Repeat([]byte("x"), 1<<20), '\n')

// openSorted opens a log in which a record is due every two seconds, and sorts its late records.
func openSorted(t *testing.T, log []byte) *logscan.Files {
	t.Helper()
	numbered := format
	numbered.PositionOf = func(record []byte) logscan.Position {
		p := positionOf(record)
		if !p.At.IsZero() {
			p.Number = uint64(p.At.Sub(noon).Seconds())/2 + 1
		}
		return p
	}
	files, err := logscan.Open(logscan.Source{Paths: []string{writeLog(t, log)}, TempDir: t.TempDir()}, numbered)
	must(t, err)
	t.Cleanup(files.Close)
	must(t, files.SortLate(t.Context()))
	return files
}

func TestSortLateCopiesOnlyLateLines(t *testing.T) {
	want := evenSeconds(1000)
	a, b := bytes.TrimSpace(logOf(want[500])), bytes.TrimSpace(logOf(want[501]))
	next := bytes.TrimSpace(logOf(want[900]))
	const cri = "2026-11-27T12:00:00.000000000Z stdout"

	for name, late := range map[string]string{
		"plain":                    fmt.Sprintf("%s\n%s\n%s\n", a, b, next),
		"in one line":              fmt.Sprintf(`{"events":[%s,%s]}`+"\n%s\n", a, b, next),
		"before a punctual record": fmt.Sprintf(`{"events":[%s,%s,%s]}`+"\n", b, a, next),
		"in a long line":           fmt.Sprintf(`{"x":"%s","events":[%q,%q,%q]}`+"\n", padding[:1<<20], a, b, next),
		"split":                    fmt.Sprintf("%s P %s\n%s F %s\n%s F %s\n%s\n", cri, a[:9], cri, a[9:], cri, b, next),
	} {
		t.Run(name, func(t *testing.T) {
			log := slices.Concat(padding, logOf(want[:500]...), logOf(want[502:900]...), []byte(late), logOf(want[901:]...))
			files := openSorted(t, log)
			if copied := int(files.Size()) - len(log); copied > 2*len(late) {
				t.Errorf("copied %d bytes for %d late ones", copied, len(late))
			}

			r := logscan.Read(t.Context(), files, parse)
			defer r.Close()
			var got []int
			for r.More() {
				if it := r.Item(); !it.Time.IsZero() {
					got = append(got, it.N)
				}
			}
			if r.Err() != nil || !slices.Equal(got, want) {
				t.Errorf("got %v, want each record once and in order (error: %v)", got, r.Err())
			}
		})
	}
}

// Moving the readable start of an oversized line would read it, and report it as skipped too.
func TestSortLateLeavesOversizedLine(t *testing.T) {
	late := logOf(4)
	oversized := slices.Concat(bytes.TrimSpace(logOf(2)), bytes.Repeat([]byte(" "), logscan.MaxLine), []byte("\n"))
	log := slices.Concat(padding, logOf(0, 6), oversized, late)
	if copied := int(openSorted(t, log).Size()) - len(log); copied < len(late) || copied >= 2*len(late) {
		t.Errorf("copied %d bytes, want one record of %d", copied, len(late))
	}
}

// NUL bytes at the end of a file may be unused space, but elsewhere they have replaced lines.
func TestSortingKeepsZerosInTheMiddle(t *testing.T) {
	log := slices.Concat(logOf(0, 40, 2), make([]byte, 99), []byte("\n"), logOf(42))
	r := logscan.Read(t.Context(), openSorted(t, log), func(l *logscan.Line, gap *logscan.Gap) (time.Time, bool) {
		*gap = l.Gap
		return time.Time{}, l.Gap != logscan.NoGap
	})
	defer r.Close()
	if !r.More() || *r.Item() != logscan.GapInMiddle {
		t.Error("the NUL bytes are not reported in the middle of the file")
	}
}

func TestSortingCountsEachLineOnce(t *testing.T) {
	r := logscan.Read(t.Context(), openSorted(t, logOf(0, 40, 2, 4)), parse)
	defer r.Close()
	var numbers []int
	for r.More() {
		numbers = append(numbers, r.Item().number)
	}
	if _, lines := r.Span(); lines != 4 || !slices.Equal(numbers, []int{1, 3, 4, 2}) {
		t.Errorf("got the lines %v of %d, want [1 3 4 2] of 4", numbers, lines)
	}
}

func TestSortLateIsCanceled(t *testing.T) {
	files, err := logscan.Open(logscan.Source{Paths: []string{writeLog(t, logOf(0, 2))}}, format)
	must(t, err)
	defer files.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := files.SortLate(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want a cancellation", err)
	}
}

func TestSortLateLeavesPipeUnread(t *testing.T) {
	log := slices.Concat(logOf(0), padding, logOf(2, 4))
	files, err := logscan.Open(logscan.Source{Paths: []string{logscan.Stdin}, Stdin: bytes.NewReader(log)}, format)
	must(t, err)
	defer files.Close()
	must(t, files.SortLate(t.Context()))
	r := logscan.Read(t.Context(), files, parse)
	defer r.Close()
	if !r.More() {
		t.Errorf("sorting consumed the input (error: %v)", r.Err())
	}
}

// In a sorted part, the first half of a split line would look like a damaged record.
func TestSortLateCopiesNoFragment(t *testing.T) {
	const prefix = "2026-11-27T12:00:42Z stdout "
	late, split := logOf(2), logOf(42)
	log := fmt.Appendf(slices.Concat(padding, logOf(0, 40), late), "%sP %s\n%sF %s", prefix, split[:30], prefix, split[30:])
	if copied := int(openSorted(t, log).Size()) - len(log); copied < len(late) || copied >= len(late)+len(prefix) {
		t.Errorf("copied %d bytes, want one record of %d", copied, len(late))
	}
}
