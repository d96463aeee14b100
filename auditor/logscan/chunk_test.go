package logscan_test

import (
	"bytes"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"signet/auditor/logscan"
)

func TestOneFileIsParsedConcurrentlyAndInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := evenSeconds(5_000)
		files, err := logscan.Open(logscan.Source{Paths: []string{writeLog(t, logOf(want...))}}, format)
		must(t, err)
		defer files.Close()

		var parsed atomic.Int64
		r := logscan.Read(t.Context(), files, func(l *logscan.Line, dst *item) (time.Time, bool) {
			if l.Line == 1 {
				synctest.Wait()
				if parsed.Load() == 0 {
					t.Error("no later line was parsed while the first was held up")
				}
			}

			parsed.Add(1)
			return parse(l, dst)
		})
		defer r.Close()

		var got []int
		for r.More() {
			got = append(got, r.Item().N)
		}
		if r.Err() != nil || !slices.Equal(got, want) {
			t.Errorf("got %d records, want %d in order (error: %v)", len(got), len(want), r.Err())
		}
	})
}

func TestReadAheadIsBounded(t *testing.T) {
	for name, test := range map[string]struct {
		files    int
		log      []byte
		maxLines int64
	}{
		"short lines": {files: 1, log: bytes.Repeat(logOf(2), 3_000), maxLines: 1_000},
		"long lines":  {files: 1, log: bytes.Repeat(logOf(1), 50), maxLines: 25},
		"many files":  {files: 50, log: bytes.Repeat(logOf(2), 500), maxLines: 12_000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				paths := writeLogs(t, test.files, func(int) []byte { return test.log })
				files, err := logscan.Open(logscan.Source{Paths: paths}, format)
				must(t, err)
				defer files.Close()
				var parsed atomic.Int64
				r := logscan.Read(t.Context(), files, func(l *logscan.Line, dst *item) (time.Time, bool) {
					parsed.Add(1)
					return parse(l, dst)
				})
				defer r.Close()

				r.More()
				synctest.Wait()
				if got := parsed.Load(); got > test.maxLines {
					t.Errorf("parsed %d lines ahead, want at most %d", got, test.maxLines)
				}
			})
		})
	}
}

// A Parser may retain the text of a line, although files take over each other's memory.
func TestLinesStayIntactUntilMore(t *testing.T) {
	const perFile = 1_500
	seconds := evenSeconds(4 * perFile)
	paths := writeLogs(t, 4, func(i int) []byte { return logOf(seconds[i*perFile:][:perFile]...) })
	files, err := logscan.Open(logscan.Source{Paths: paths}, format)
	must(t, err)
	defer files.Close()
	r := logscan.Read(t.Context(), files, func(l *logscan.Line, text *[]byte) (time.Time, bool) {
		*text = l.Text
		return positionOf(l.Text).At, true
	})
	defer r.Close()
	for _, n := range seconds {
		if !r.More() {
			t.Fatalf("record %d is missing (error: %v)", n, r.Err())
		}
		if got, want := *r.Item(), bytes.TrimSpace(logOf(n)); !bytes.Equal(got, want) {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
}
