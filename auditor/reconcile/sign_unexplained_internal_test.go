package reconcile

import (
	"runtime"
	"testing"
	"time"

	"signet/auditor/vaultlog"
)

// After hours without Vault's log, the job's memory cannot hold both the batches and the result.
func TestUnsignedBatchesAreReleased(t *testing.T) {
	const batches = 20_000
	s := newRun(Config{}, secondPass{}).signatures
	before := liveBytes()
	for id := range uint64(batches) {
		s.unmatched.oldBatches.Set(id, batch{intents: make([]intent, 1)})
	}
	s.evaluateUnsigned(&vaultlog.Stats{})
	if each := (liveBytes() - before) / batches; each > 50 {
		t.Errorf("%d bytes remain for each batch, want at most 50", each)
	}
	runtime.KeepAlive(s)
}

func TestDroppedBatchesAreInconclusive(t *testing.T) {
	var log vaultlog.Stats
	log.From = time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	for afterStart, want := range map[time.Duration]int{time.Hour: 1, -time.Hour: 0} {
		t.Run(afterStart.String(), func(t *testing.T) {
			s := newRun(Config{}, secondPass{}).signatures
			s.unmatched.oldBatches.Set(1, batch{at: log.From.Add(afterStart), issued: 1})
			s.unmatched.dropOldestBatch()
			s.evaluateUnsigned(&log)
			if got := s.findings.counts[NotEvaluated]; got != want {
				t.Errorf("got %d findings, want %d", got, want)
			}
		})
	}
}
