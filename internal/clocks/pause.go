package clocks

import (
	"context"
	"sync"
	"time"

	"signet/internal/wait"
)

// A PauseDetector detects that the process has just resumed from a pause, such as a frozen
// container or a VM migration. Requests that queued up in its sockets are then stale: most
// callers have given up and retried at another replica. Such requests must not trigger
// destructive actions.
type PauseDetector struct {
	// OnResume, if set, is called after each pause. It must not call RecentlyResumed.
	OnResume func()

	now func() time.Time

	mu       sync.Mutex
	lastSeen time.Time // when the process last ran
	end      time.Time // end of the last pause, or zero
}

const (
	minPause = 2 * time.Second
	// resumeWindow exceeds the time needed to drain the stale requests.
	resumeWindow = 5 * time.Second
)

// NewPauseDetector returns a PauseDetector, which the caller must Run. The now function must
// be monotonic, as time.Now is.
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
// five seconds. A forward step of the wall clock also counts as a pause.
func (d *PauseDetector) RecentlyResumed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.now()
	// A request may arrive before Run detects the pause.
	if !d.lastSeen.IsZero() && wait.Elapsed(d.lastSeen, now) >= minPause {
		d.end = now
		if d.OnResume != nil {
			d.OnResume()
		}
	}
	d.lastSeen = now
	return wait.Elapsed(d.end, now) < resumeWindow
}
