// Package waiting has helpers for loops that run as long as the process: pauses that a context can end
// early, work for whose result several callers wait, and the log of an outage.
package waiting

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"
)

// Sleep waits for d. If ctx ends earlier, Pause returns false at once.
//
// Timers stand still while the machine sleeps. So Pause looks at the clock every second: if d has passed
// during the sleep, Pause returns within a second after it.
func Sleep(ctx context.Context, d time.Duration) bool { return pause(ctx, d, time.Now) }

func pause(ctx context.Context, d time.Duration, now func() time.Time) bool {
	began := now()
	for {
		left := d - Elapsed(began, now())
		select {
		case <-time.After(min(left, time.Second)):
		case <-ctx.Done():
			return false
		}
		if left <= time.Second {
			return true
		}
	}
}

// Elapsed returns the time between two readings of time.Now. It measures with the monotonic clock and with
// the wall clock, and returns the longer time: the monotonic clock stands still while the machine sleeps,
// and the wall clock may be set back.
func Elapsed(earlier, later time.Time) time.Duration {
	monotonic := later.Sub(earlier)
	wall := later.Round(0).Sub(earlier.Round(0)) // Round strips the monotonic reading
	return max(monotonic, wall)
}

// Jitter returns an interval that is up to a fifth shorter, at random, so that replicas and
// keepers do not all act at the same time. It never returns a longer one: the time until a key
// version may retire is computed from these intervals.
func Jitter(interval time.Duration) time.Duration {
	return interval - rand.N(max(1, interval/5)) //nolint:gosec // G404: spreads load, hides nothing
}

// Outage logs when something begins to fail, and when it works again. It does not log each failed
// attempt, so an outage that lasts a night gives two lines. Its methods may be called concurrently.
type Outage struct {
	// FailureMessage and Ends are the log's messages.
	FailureMessage, RecoveryMessage string
	// Severe logs the beginning as an error; otherwise it is a warning.
	Severe bool

	mu        sync.Mutex
	isFailing bool
	cause     string
}

// LogChange takes the outcome of an attempt, nil for a success. It logs the outcome if the outage begins
// or ends with it. It ignores the outcome if ctx has ended: then the process is stopping, and the attempt
// may have failed only because of that.
func (o *Outage) LogChange(ctx context.Context, log *slog.Logger, err error) {
	if ctx.Err() == nil {
		o.LogCause(log, err, "")
	}
}

// LogCause is like LogChange, and also takes the cause of a failure; "" = all failures have the same. If
// the cause changes during an outage, LogCause logs that failure too.
func (o *Outage) LogCause(log *slog.Logger, err error, cause string) {
	isFailing := err != nil
	o.mu.Lock()
	isNew := isFailing != o.isFailing || isFailing && cause != o.cause
	o.isFailing = isFailing
	o.cause = cause
	o.mu.Unlock()

	switch {
	case !isNew:
	case !isFailing:
		log.Info(o.RecoveryMessage)
	case o.Severe:
		log.Error(o.FailureMessage, "error", err)
	default:
		log.Warn(o.FailureMessage, "error", err)
	}
}

// Future is a function that runs in the background, and its result.
type Future[T any] struct {
	done   chan struct{} // closed when the fields below are set
	result T
	err    error
}

// Start runs a function in the background. It does not stop when a caller of Wait gives up,
// because others may wait for the same result.
func Start[T any](do func() (T, error)) *Future[T] {
	w := &Future[T]{done: make(chan struct{})}
	go func() {
		defer close(w.done)
		w.result, w.err = do()
	}()
	return w
}

// IsDone reports whether the work has its result.
func (w *Future[T]) IsDone() bool {
	select {
	case <-w.done:
		return true
	default:
		return false
	}
}

// Wait waits for the work and returns its result. If ctx ends earlier, the error is the cause of that.
func (w *Future[T]) Wait(ctx context.Context) (result T, err error) {
	select {
	case <-w.done:
	case <-ctx.Done():
	}
	if w.IsDone() { // also if ctx has ended too
		return w.result, w.err
	}
	return result, context.Cause(ctx)
}
