package logscan_test

import (
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/auditor/logscan"
	"signet/testutil/expect"
)

func liveHeap() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestLargeLinesWaitOnDisk(t *testing.T) {
	const files, size = 8, 4 << 20
	recordOf := func(n, length int) string {
		return fmt.Sprintf(`{"Time":%q,"N":%d,"Text":"%s"}`, noon.Add(time.Duration(n)*time.Second).Format(time.RFC3339), n, strings.Repeat("x", length))
	}
	long := func(file int) string {
		return recordOf(file, 0) + "\n" + recordOf(files+file, size) + "\n" + recordOf(2*files+file, size) + "\n"
	}
	export := func(file int) string {
		var records []string
		for i := range 64 {
			records = append(records, recordOf(i*files+file, size/64))
		}
		return `{"events":[` + strings.Join(records, ",") + "]}"
	}

	for name, test := range map[string]struct {
		log      func(file int) string
		records  int // in each file
		noTmpDir bool
	}{
		"long records":           {log: long, records: 3},
		"exports":                {log: export, records: 64},
		"no temporary directory": {log: long, records: 3, noTmpDir: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				source := logscan.Source{TempDir: t.TempDir()}
				if test.noTmpDir {
					source.TempDir = filepath.Join(source.TempDir, "missing")
				}
				for file := range files {
					source.Paths = append(source.Paths, writeLog(t, []byte(test.log(file))))
				}
				log, err := logscan.Open(source, format)
				must(t, err)
				defer log.Close()

				before := liveHeap()
				r := logscan.Read(t.Context(), log, func(l *logscan.Line, text *[]byte) (time.Time, bool) {
					*text = l.Text
					at, _ := time.Parse(time.RFC3339, string(l.Text[len(`{"Time":"`):][:len("2026-11-27T12:00:00Z")]))
					return at, true
				})
				defer r.Close()

				n := 0
				for ; r.More(); n++ {
					text := *r.Item()
					if !slices.ContainsFunc([]int{0, size / 64, size}, func(length int) bool { return string(text) == recordOf(n, length) }) {
						t.Fatalf("record %d is %.60s, of %d bytes", n, text, len(text))
					}
					if n != files || test.noTmpDir {
						continue
					}
					synctest.Wait()
					if got, limit := liveHeap()-before, int64(files*size*3/4); got > limit {
						t.Errorf("the Reader holds %d MiB, want at most %d", got>>20, limit>>20)
					}
				}
				must(t, r.Err())
				expect.Equal(t, "records", n, files*test.records)
			})
		})
	}
}

func TestLargeExportIsNotHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const records = logscan.MaxLine>>16 + 1
		record := `{"N":2,"b":"` + strings.Repeat("x", 1<<16) + `"},`
		log, err := logscan.Open(logscan.Source{Paths: []string{writeLog(t, []byte(`{"events":[`+strings.Repeat(record, records)+"{}]}"))}}, format)
		must(t, err)
		defer log.Close()

		before := liveHeap()
		r := logscan.Read(t.Context(), log, func(l *logscan.Line, _ *item) (time.Time, bool) { return time.Time{}, isRecord(l.Text) })
		defer r.Close()
		r.More()
		synctest.Wait()
		if got := liveHeap() - before; got > logscan.MaxLine/2 {
			t.Errorf("the Reader holds %d MiB, want at most %d", got>>20, logscan.MaxLine/2>>20)
		}

		n := 1
		for r.More() {
			n++
		}
		must(t, r.Err())
		expect.Equal(t, "records", n, records)
	})
}
