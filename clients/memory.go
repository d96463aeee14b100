package clients

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

const (
	// largeSize is the total size of the clients files at which a load conserves memory.
	largeSize = 256 << 10
	// largeCount is about the number of clients in files of that size.
	largeCount = 1500
	// reloadGCPercent is the lowest GOGC during such a reload. The old clients, the new clients and
	// the syntax tree are each a dozen times larger than the files, and Signet's usual GOGC of
	// 200 would let the heap grow to three times their sum.
	reloadGCPercent = 15
	// firstGCPercent is the same for the first load, which has no old clients. It stays below the
	// peak of a reload with far fewer collections.
	firstGCPercent = 100
	// roomFactor is how many times the size of the files the heap may grow before GOGC is that low. The
	// syntax tree needs about as much, so collecting more often would not lower the peak.
	roomFactor = 20
)

// gcMu is held while GOGC is lowered, because the setting applies to the whole process.
var gcMu sync.Mutex

// conserveMemory calls [lowerGOGC] if the files are large. It counts unchanged files too, because
// a merge goes through all clients.
func (r *Registry) conserveMemory() (done func()) {
	percent := reloadGCPercent
	if r.current.Load().clients == nil {
		percent = firstGCPercent
	}

	var size int64
	for _, f := range r.files {
		if info, err := os.Stat(f.path); err == nil {
			size += info.Size()
		}
	}
	if size < largeSize {
		return func() {}
	}
	return lowerGOGC(percent, roomFactor*size)
}

// lowerGOGC makes the garbage collector keep the heap's growth within room bytes, as far as a GOGC
// of at least floor can, until done is called. That call also returns the freed memory to the OS,
// which an idle process would otherwise hold for minutes.
//
// A memory limit has no such floor, so it would collect without pause if the clients need more room.
func lowerGOGC(floor int, room int64) (done func()) {
	gcMu.Lock()
	p := &pacer{floor: floor, goal: liveHeap() + room, usual: debug.SetGCPercent(floor)}
	p.adjust()
	return func() {
		defer gcMu.Unlock()
		p.stop()
		debug.FreeOSMemory()
	}
}

// A pacer sets GOGC after each collection, so that the next one ends at the goal.
type pacer struct {
	floor, usual int
	goal         int64

	mu      sync.Mutex
	stopped bool
}

func (p *pacer) adjust() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped {
		return
	}

	live := max(liveHeap(), 1)
	percent := max(int(100*(p.goal-live)/live), p.floor)
	debug.SetGCPercent(min(percent, p.usual)) // the operator may have chosen a lower value, or GOGC=off

	// The next collection frees this object. A smaller one could share its memory with a live one.
	runtime.AddCleanup(new([32]byte), (*pacer).adjust, p)
}

func (p *pacer) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
	debug.SetGCPercent(p.usual)
}

// liveHeap returns the number of bytes that survived the last collection.
func liveHeap() int64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64()) //nolint:gosec // G115: no heap is that large
}
