package reconcile

import (
	"runtime"
	"testing"

	"signet/admin/auditor/vaultlog"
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
