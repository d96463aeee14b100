package clients

import (
	"os"
	"runtime/debug"
	"sync"
)

const (
	// largeSize is the total size of the clients files at which a load conserves memory.
	largeSize = 256 << 10
	// largeCount is about the number of clients in files of that size.
	largeCount = 1500
	// reloadGCPercent is the highest GOGC during such a reload. The old clients, the new clients and
	// the syntax tree are each a dozen times larger than the files, and Signet's usual GOGC of
	// 150 would let the heap grow to two and a half times their sum.
	reloadGCPercent = 15
	// firstGCPercent is the same for the first load, which has no old clients. It stays below the
	// peak of a reload with far fewer collections.
	firstGCPercent = 50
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
		if size >= largeSize {
			return lowerGOGC(percent)
		}
	}
	return func() {}
}

// lowerGOGC makes the garbage collector run more often until done is called. That call
// also returns the freed memory to the OS, which an idle process would otherwise hold for
// minutes.
func lowerGOGC(percent int) (done func()) {
	gcMu.Lock()
	usual := debug.SetGCPercent(percent)
	if usual < percent { // the operator chose a lower value, or GOGC=off
		debug.SetGCPercent(usual)
	}
	return func() {
		defer gcMu.Unlock()
		debug.SetGCPercent(usual)
		debug.FreeOSMemory()
	}
}
