package clients

import (
	"runtime/debug"
	"sync"
)

const (
	// largeFileSize is the file size at which [Registry.load] starts to conserve memory.
	largeFileSize = 256 << 10
	// parseGCPercent is the highest GOGC while a large file is parsed. The syntax tree is
	// dozens of times larger than the file, and Signet's usual GOGC of 200 would let the heap
	// grow to three times the size of that tree.
	parseGCPercent = 25
)

// gcMu is held while GOGC is lowered, because the setting applies to the whole process.
var gcMu sync.Mutex

// conserveMemory makes the garbage collector run more often until done is called. That call
// also returns the freed memory to the OS, which an idle process would otherwise hold for
// minutes.
func conserveMemory() (done func()) {
	gcMu.Lock()
	usual := debug.SetGCPercent(parseGCPercent)
	if usual < parseGCPercent { // the operator chose a lower value, or GOGC=off
		debug.SetGCPercent(usual)
	}
	return func() {
		defer gcMu.Unlock()
		debug.SetGCPercent(usual)
		debug.FreeOSMemory()
	}
}
