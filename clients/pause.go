package clients

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"signet/internal/clocks"
)

// maxSettleRounds limits how long lookups wait for a file that keeps changing.
const maxSettleRounds = 5

// A pauseGuard blocks client lookups after the process resumes from a pause, until the
// clients files have been reloaded. Otherwise, requests that were queued during the pause
// could authenticate with a credential that was removed in the meantime.
type pauseGuard struct {
	detector *clocks.PauseDetector
	reload   atomic.Pointer[func()] // runs once per pause; concurrent callers wait for it
}

// runPauseGuard keeps the pause guard active until ctx is done.
func (r *Registry) runPauseGuard(ctx context.Context) {
	g := &pauseGuard{detector: clocks.NewPauseDetector(r.cfg.Now)}
	g.detector.OnResume = func() { g.reload.Store(new(sync.OnceFunc(r.reloadSettled))) }
	r.pauses.Store(g)
	defer r.pauses.Store(nil)
	_ = g.detector.Run(ctx) // always returns nil
}

// reloadSettled applies pending file changes. Like [Registry.Run], it first waits for the
// files to stop changing.
func (r *Registry) reloadSettled() {
	for round := 0; r.poll() && round < maxSettleRounds; round++ {
		time.Sleep(settleTime)
	}
}

// freshSnapshot returns the current snapshot. If the process has just resumed from a pause,
// it reloads the files first. r.mu must not be held.
func (r *Registry) freshSnapshot() *snapshot {
	if g := r.pauses.Load(); g != nil {
		// Check for a pause here, because this request may run before the detector's
		// goroutine has noticed the pause.
		g.detector.RecentlyResumed()
		if reload := g.reload.Load(); reload != nil {
			(*reload)()
		}
	}
	return r.current.Load()
}
