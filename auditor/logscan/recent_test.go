package logscan_test

import (
	"runtime"
	"testing"

	"signet/auditor/logscan"
)

func TestRecentSet(t *testing.T) {
	const generation = 1 << 19
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	var s logscan.RecentSet
	for key := range uint64(2 * generation) {
		if s.Add(key) || !s.Add(key/2) {
			t.Fatalf("got %d as a duplicate or %d as new, want the opposite", key, key/2)
		}
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	if got := (int64(after.HeapAlloc) - int64(before.HeapAlloc)) >> 20; got > 14 {
		t.Errorf("a full set takes %d MiB, want at most 14", got)
	}
	s.Add(2 * generation)
	for key, want := range map[uint64]bool{0: false, generation - 1: false, generation: true, 2 * generation: true} {
		if got := s.Has(key); got != want {
			t.Errorf("Has(%d) = %t, want %t", key, got, want)
		}
	}
}
