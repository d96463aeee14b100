package clocks

import (
	"context"
	"sync"
	"time"

	"signet/internal/wait"
)

// A PauseDetector detects that the process has just resumed from a pause, such as a
// container freeze or a VM migration. Requests that queued up in the process's sockets
// during the pause are stale, because most callers have since given up and retried at
// another replica. Such requests must not trigger destructive actions.
type PauseDetector struct {
	// OnResume, if set, is called after each pause. It must not call RecentlyResumed.
	OnResume func()

	now func() time.Time

	mu        sync.Mutex
	lastSeen  time.Time // when the process was last known to be running
	resumedAt time.Time // end of the last pause, or zero
}

const (
	minPause = 2 * time.Second
	// resumeWindow is how long RecentlyResumed reports true after a pause. Draining the
	// stale requests takes less time than this.
	resumeWindow = 5 * time.Second
)

// NewPauseDetector returns a PauseDetector. The caller must call its Run method. The now
// function must be monotonic, like time.Now.
func NewPauseDetector(now func() time.Time) *PauseDetector { return &PauseDetector{now: now} }

// Run watches for pauses until ctx is done. It always returns nil.
func (d *PauseDetector) Run(ctx context.Context) error {
	for {
		d.RecentlyResumed()
		if !wait.Sleep(ctx, minPause/4) {
			return nil
		}
	}
}

// RecentlyResumed reports whether a pause of at least two seconds ended within the last
// five seconds. A forward jump of the wall clock is also treated as a pause.
func (d *PauseDetector) RecentlyResumed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.now()
	// Check for a pause on every call, because a request can arrive before Run has noticed
	// the pause.
	if !d.lastSeen.IsZero() && wait.Elapsed(d.lastSeen, now) >= minPause {
		d.resumedAt = now
		if d.OnResume != nil {
			d.OnResume()
		}
	}
	d.lastSeen = now
	return wait.Elapsed(d.resumedAt, now) < resumeWindow
}
