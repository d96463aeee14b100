// Package background runs a process's long-lived tasks.
package background

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// shutdownTimeout bounds how long Wait blocks.
const shutdownTimeout = 5 * time.Second

// A Group runs named tasks and tracks which of them are still running.
type Group struct {
	failed chan error
	wg     sync.WaitGroup

	mu      sync.Mutex
	running []string
}

// New returns an empty Group.
func New() *Group { return &Group{failed: make(chan error, 1)} }

// Spawn runs task in a goroutine. If the task returns an error before ctx is done, the
// error is considered fatal to the process and is sent on the [Group.Failed] channel.
func (g *Group) Spawn(ctx context.Context, name string, task func(context.Context) error) {
	g.mu.Lock()
	g.running = append(g.running, name)
	g.mu.Unlock()
	g.wg.Go(func() {
		if err := task(ctx); err != nil && ctx.Err() == nil {
			select {
			case g.failed <- err:
			default: // another task failed first
			}
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		i := slices.Index(g.running, name)
		g.running = slices.Delete(g.running, i, i+1)
	})
}

// Failed returns a channel that receives the first fatal task error.
func (g *Group) Failed() <-chan error { return g.failed }

// Wait waits for all tasks to return. Because a task can hang, for example on a network
// file system, Wait gives up after shutdownTimeout and logs the tasks that are still
// running.
func (g *Group) Wait(ctx context.Context, logger *slog.Logger) {
	done := make(chan struct{})
	go func() {
		g.wg.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(shutdownTimeout):
		g.mu.Lock()
		defer g.mu.Unlock()
		logger.WarnContext(ctx, "timed out waiting for background tasks to stop", "parts", g.running)
	}
}
