package logscan_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/auditor/logscan"
)

func TestOverlappingFilesShareMemory(t *testing.T) {
	for name, c := range map[string]struct {
		start       string
		files, size int
	}{
		"long lines": {"{", 100, 150 << 10},
		"exports":    {"{\n", 200, 1 << 10},
	} {
		t.Run(name, func(t *testing.T) {
			value := fmt.Sprintf(`%s"Time":%q,"N":2,"Text":"%s"}`+"\n", c.start, noon.Format(time.RFC3339), strings.Repeat("x", c.size))
			values := 6 * max(1, (16<<10)/c.size)
			text := bytes.Repeat([]byte(value), values)
			paths := writeLogs(t, c.files, func(int) []byte { return text })

			synctest.Test(t, func(t *testing.T) { wantLittleMemory(t, paths, values*c.files) })
		})
	}
}

// wantLittleMemory checks the memory that a Reader holds once it has opened the files, and that it
// then finds all of their records.
func wantLittleMemory(t *testing.T, paths []string, records int) {
	t.Helper()
	const limit = 40 << 20
	log, err := logscan.Open(logscan.Source{Paths: paths}, format)
	must(t, err)
	defer log.Close()

	before := liveHeap()
	r := logscan.Read(t.Context(), log, func(*logscan.Line, *item) (time.Time, bool) { return noon, true })
	defer r.Close()
	r.More()
	synctest.Wait()
	if got := liveHeap() - before; got > limit {
		t.Errorf("the Reader holds %d MiB, want at most %d", got>>20, limit>>20)
	}

	n := 1
	for r.More() {
		n++
	}
	must(t, r.Err())
	if n != records {
		t.Errorf("got %d records, want %d", n, records)
	}
}

func TestTooManyOverlappingFiles(t *testing.T) {
	for files, want := range map[int]string{1000: "<nil>", 1001: "more than 1,000 files of test log overlap in time"} {
		t.Run(fmt.Sprint(files), func(t *testing.T) {
			_, err := read(t, logscan.Source{Paths: writeLogs(t, files, func(int) []byte { return logOf(2, 4) })})
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}
