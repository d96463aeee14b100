package logscan_test

import (
	"bytes"
	"errors"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/logscan/logscantest"
	"signet/testutil"
)

const openFileLimit = 64

// limitOpenFiles affects the whole process, so t must not be parallel.
func limitOpenFiles(t *testing.T) {
	t.Helper()
	var usual syscall.Rlimit
	must(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &usual))
	must(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: openFileLimit, Max: usual.Max}))
	t.Cleanup(func() { must(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &usual)) })
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeLogs(t *testing.T, n int, content func(i int) []byte) (paths []string) {
	t.Helper()
	dir := t.TempDir()
	for i := range n {
		paths = append(paths, testutil.WriteIn(t, dir, strconv.Itoa(i), content(i)))
	}
	return paths
}

// evenSeconds returns n arguments for logOf that give short records.
func evenSeconds(n int) (seconds []int) {
	for i := range n {
		seconds = append(seconds, 2*i)
	}
	return seconds
}

func TestMoreFilesThanMayBeOpen(t *testing.T) {
	const n = 3 * openFileLimit
	limitOpenFiles(t)
	for name, content := range map[string]func(i int) []byte{
		"consecutive": func(i int) []byte { return logOf(4*i, 4*i+2) },
		"gzipped":     func(i int) []byte { return logscantest.Gzip(logOf(4*i, 4*i+2)) },
		"unsorted":    func(i int) []byte { return logOf(4*i+2, 4*i) },
		"overlapping": func(i int) []byte { return logOf(2*i, 2*(n+i)) },
	} {
		t.Run(name, func(t *testing.T) {
			paths := writeLogs(t, n, content)
			source := logscan.Source{Paths: append(paths, paths[0]), TempDir: t.TempDir()}
			otherLog, err := logscan.Open(source, format)
			must(t, err)
			defer otherLog.Close()
			all, err := read(t, source)
			if got := recordSeconds(all); err != nil || !slices.Equal(got, evenSeconds(2*n)) {
				t.Errorf("got %v, want %d records in order (error: %v)", got, 2*n, err)
			}
		})
	}
}

func TestSmallFilesNeedNoLargeBuffers(t *testing.T) {
	const n, limit = 100, 200 << 10
	paths := writeLogs(t, n, func(i int) []byte { return logscantest.Gzip(logOf(2 * i)) })
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := read(t, logscan.Source{Paths: paths})
	runtime.ReadMemStats(&after)
	if got := (after.TotalAlloc - before.TotalAlloc) / n; err != nil || got > limit {
		t.Errorf("allocated %d bytes for each file, want at most %d (error: %v)", got, limit, err)
	}
}

// A Reader returns either what a file held when it was opened, or an error.
func TestFileChangesAfterOpen(t *testing.T) {
	limitOpenFiles(t)
	want := evenSeconds(200)
	log := logOf(want...)
	sameStart := bytes.Replace(log, logOf(398), logOf(400), 1)
	overwrite := func(content ...[]byte) func(string) error {
		return func(path string) error { return os.WriteFile(path, slices.Concat(content...), 0o600) }
	}
	rotate := func(content ...[]byte) func(string) error {
		return func(path string) error { return errors.Join(os.Rename(path, path+".1"), overwrite(content...)(path)) }
	}
	for name, test := range map[string]struct {
		change           func(path string) error
		ifOpen, ifClosed bool // whether the file can still be read
	}{
		"appended to":                  {change: overwrite(log, logOf(400)), ifOpen: true, ifClosed: true},
		"deleted":                      {change: os.Remove, ifOpen: true},
		"rotated":                      {change: rotate(logOf(400)), ifOpen: true},
		"replaced by a longer version": {change: rotate(sameStart, logOf(402)), ifOpen: true},
		"deleted and created again": { // the inode may be reused
			change: func(path string) error { return errors.Join(os.Remove(path), overwrite(sameStart)(path)) },
			ifOpen: true,
		},
		"given another inode": {
			change: func(path string) error { return errors.Join(rotate(log)(path), os.Chtimes(path, longAgo, longAgo)) },
			ifOpen: true, ifClosed: true,
		},
		"emptied":                  {change: overwrite()},
		"shortened":                {change: overwrite(logOf(want[:199]...))},
		"emptied and filled again": {change: overwrite(logOf(401))},
	} {
		// Only the most recently modified files stay open.
		for age, c := range map[string]struct {
			modified time.Time
			readable bool
		}{"newest": {time.Now().Add(time.Hour), test.ifOpen}, "oldest": {longAgo, test.ifClosed}} {
			t.Run(name+"/"+age, func(t *testing.T) {
				paths := writeLogs(t, openFileLimit, func(int) []byte { return nil })
				path := paths[len(paths)/2]
				testutil.WriteFile(t, path, log)
				must(t, os.Chtimes(path, c.modified, c.modified))
				files, err := logscan.Open(logscan.Source{Paths: paths}, format)
				must(t, err)
				defer files.Close()
				must(t, test.change(path))

				r := logscan.Read(t.Context(), files, parse)
				defer r.Close()
				var got []int
				for r.More() {
					got = append(got, r.Item().N)
				}
				switch err := r.Err(); {
				case c.readable && (err != nil || !slices.Equal(got, want)):
					t.Errorf("got %v, want the original records (error: %v)", got, err)
				case !c.readable && (err == nil || !strings.Contains(err.Error(), path+": the file was rotated")):
					t.Errorf("got %d records and error %v, want an error about the changed file", len(got), err)
				}
			})
		}
	}
}

var longAgo = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
