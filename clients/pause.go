package clients

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"signet/internal/clocks"
)

// maxSettleRounds bounds how long lookups wait for a file that keeps changing.
const maxSettleRounds = 5

// A pauseGuard blocks lookups after a process pause until the files have been
// reloaded. Otherwise, requests queued during the pause could authenticate with a
// credential that was removed in the meantime.
type pauseGuard struct {
	detector *clocks.PauseDetector
	reload   atomic.Pointer[func()] // runs once per pause; concurrent callers wait for it
}

// guardPauses enables the pause guard until ctx is done.
func (r *Registry) guardPauses(ctx context.Context) {
	g := &pauseGuard{detector: clocks.NewPauseDetector(r.cfg.Now)}
	g.detector.OnResume = func() { g.reload.Store(new(sync.OnceFunc(r.reloadSettled))) }
	r.pauses.Store(g)
	defer r.pauses.Store(nil)
	_ = g.detector.Run(ctx) // always nil
}

// reloadSettled applies pending changes, waiting for them to settle as Run does.
func (r *Registry) reloadSettled() {
	for round := 0; r.poll() && round < maxSettleRounds; round++ {
		time.Sleep(settleTime)
	}
}

// fresh returns the current snapshot, first reloading the files if the process has just
// resumed from a pause. r.mu must not be held.
func (r *Registry) fresh() *snapshot {
	if g := r.pauses.Load(); g != nil {
		g.detector.RecentlyResumed() // a request may run before the detector's own goroutine
		if reload := g.reload.Load(); reload != nil {
			(*reload)()
		}
	}
	return r.current.Load()
}
