// Package background runs the parts of a process that work beside each other until it ends.
package background

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// endTimeout is how long the end of the process waits for the parts.
const endTimeout = 5 * time.Second

// Group runs the parts of a process, and knows the names of those that are running.
type Group struct {
	failed chan error
	group  sync.WaitGroup

	mu      sync.Mutex
	running []string
}

// New returns a Work without parts.
func New() *Group { return &Group{failed: make(chan error, 1)} }

// Spawn starts a part in the background. If the part returns an error before ctx ends, the process
// ends with that error: see Failed.
func (w *Group) Spawn(ctx context.Context, name string, part func(context.Context) error) {
	w.mu.Lock()
	w.running = append(w.running, name)
	w.mu.Unlock()
	w.group.Go(func() {
		if err := part(ctx); err != nil && ctx.Err() == nil {
			select {
			case w.failed <- err:
			default: // another part failed before
			}
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		i := slices.Index(w.running, name)
		w.running = slices.Delete(w.running, i, i+1)
	})
}

// Failed gets the first error with which a part ended before its context did.
func (w *Group) Failed() <-chan error { return w.failed }

// Wait waits until all parts have ended, but no longer than endTimeout, because a part may hang,
// for example on a network file system. After that time it logs the names of the parts that are
// still running.
func (w *Group) Wait(ctx context.Context, logger *slog.Logger) {
	ended := make(chan struct{})
	go func() {
		w.group.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(endTimeout):
		w.mu.Lock()
		defer w.mu.Unlock()
		logger.WarnContext(ctx, "some background work did not end in time", "parts", w.running)
	}
}
