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
	synctest.Test(t, func(t *testing.T) {
		const files, limit = 100, 40 << 20
		line := fmt.Sprintf(`{"Time":%q,"N":2,"Text":"%s"}`+"\n", noon.Format(time.RFC3339), strings.Repeat("x", 150<<10))
		text := bytes.Repeat([]byte(line), 6)
		log, err := logscan.Open(logscan.Source{Paths: writeLogs(t, files, func(int) []byte { return text })}, format)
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
		if n != 6*files {
			t.Errorf("got %d records, want %d", n, 6*files)
		}
	})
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
