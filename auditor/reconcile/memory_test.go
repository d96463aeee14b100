package reconcile_test

import (
	"runtime"
	"testing"

	"signet/auditor/reconcile"
	"signet/auditor/records"
	"signet/auditor/vaultlog"
)

// A heapGauge measures the reachable heap once both logs have been read.
type heapGauge struct {
	witness

	bytes int
}

func (g *heapGauge) Finish(*vaultlog.Stats, *records.Summary) { g.bytes = reachableBytes() }

func reachableBytes() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// The nightly job must be able to report a replica whose records are missing. This test is not
// parallel, because it measures the whole heap.
func TestMemoryForUnrecordedRequests(t *testing.T) {
	measure := func(requests int) (read, reported int) {
		n := newNight()
		for range requests {
			n.issueTokens("missing", ring, 1)
			n.lastEntry().sender = attacker
		}
		delete(n.chains, "missing")
		n.tick()
		var gauge heapGauge
		cfg := n.config()
		cfg.Listener, cfg.TempDir = &gauge, t.TempDir()
		before := reachableBytes()
		result, err := reconcile.Run(t.Context(), cfg)

		after := reachableBytes()
		if err != nil || len(result.Findings) != requests {
			t.Fatalf("got error %v, want %d findings", err, requests)
		}

		runtime.KeepAlive(cfg)
		return gauge.bytes - before, after - before
	}

	const few, more = 1000, 5000 // the difference excludes the readers' buffers
	read, reported := measure(few)
	moreRead, moreReported := measure(few + more)
	request, finding := (moreRead-read)/more, (moreReported-reported)/more

	t.Logf("%d bytes for each request, and %d for each finding", request, finding)
	if request > 900 || finding > 800 {
		t.Error("want at most 900 and 800")
	}
}
