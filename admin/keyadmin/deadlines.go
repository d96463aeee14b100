package keyadmin

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"signet/internal/wait"
)

// A key can be revoked through either Redis or Vault, so neither may use up the time that the
// other needs. Redis has a budget, and Vault's deadlines stand still while Redis is in use.
//
// An ordinary deadline would not do, because one step, such as revoking a ring, mixes requests to
// both. If Redis hung for 10 seconds in a step that allows 15, Vault would have only 5, and a key
// could stay valid in both stores although Vault was healthy. With [Operator.withVaultTimeout],
// that step may take 25 seconds.

// redisTimeout is the size of a redisBudget.
const redisTimeout = 10 * time.Second

// A redisBudget limits the time spent waiting for Redis. Overlapping requests count once.
// After the budget is used up, requests fail immediately. It is safe for concurrent use.
type redisBudget struct {
	mu         sync.Mutex
	cumulative bool // if false, every request gets the whole budget, until one uses it up
	inFlight   int
	countedTo  time.Time
	spent      time.Duration
	renewedAt  time.Duration // the value of spent when the budget was last renewed
}

// update brings b.spent up to date and returns the time left. b.mu must be held.
func (b *redisBudget) update() (left time.Duration) {
	now := time.Now()
	if b.inFlight > 0 {
		b.spent += now.Sub(b.countedTo)
	}
	b.countedTo = now
	return redisTimeout - (b.spent - b.renewedAt)
}

// begin starts counting a request and returns the time that the request may take.
func (b *redisBudget) begin() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	left := b.update()
	if left > 0 && !b.cumulative {
		b.renewedAt, left = b.spent, redisTimeout
	}
	b.inFlight++
	return left
}

func (b *redisBudget) end() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.update()
	b.inFlight--
}

// renew provides a full budget, which all later requests share.
func (b *redisBudget) renew() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.update()
	b.renewedAt, b.cumulative = b.spent, true
}

func (b *redisBudget) left() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.update()
}

// stoppedClock returns the current time minus all the time spent waiting for Redis, so it stands
// still while Redis is in use. Only the difference between two results has a meaning.
func (b *redisBudget) stoppedClock() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.update()
	return b.countedTo.Add(-b.spent)
}

// useRedis returns the context for requests to Redis. The caller must call done as soon as
// the requests have returned.
func (o *Operator) useRedis(ctx context.Context) (_ context.Context, done func()) {
	ctx, cancel := context.WithTimeout(ctx, o.redis.begin())
	stop := LogIfSlow(o.cfg.Logger, "Redis")
	return ctx, func() {
		stop()
		cancel()
		o.redis.end()
	}
}

// withVaultTimeout is like [context.WithTimeout], but does not count the time spent waiting
// for Redis. Use timedOut, not the context's Err method, to detect the timeout.
func (o *Operator) withVaultTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	o.expireAfter(ctx, cancel, d)
	return ctx, cancel
}

// expireAfter sets a deadline on a context from withVaultTimeout. The earliest deadline applies.
// A timer cannot be paused, so it sleeps for the time left, and again for what Redis took meanwhile.
func (o *Operator) expireAfter(ctx context.Context, cancel context.CancelCauseFunc, d time.Duration) {
	deadline := o.redis.stoppedClock().Add(d)
	go func() {
		for left := d; left > 0; left = deadline.Sub(o.redis.stoppedClock()) {
			if !wait.Sleep(ctx, max(left, 10*time.Millisecond)) {
				return
			}
		}
		cancel(context.DeadlineExceeded)
	}()
}

func timedOut(ctx context.Context) bool {
	return errors.Is(context.Cause(ctx), context.DeadlineExceeded)
}

// slowAfter is how long a command waits before it says what it is waiting for.
const slowAfter = 1500 * time.Millisecond

// LogIfSlow logs what the caller is waiting for, unless stop is called soon. Nothing is
// logged after stop has returned.
func LogIfSlow(logger *slog.Logger, what string) (stop func()) {
	logged := make(chan struct{})
	timer := time.AfterFunc(slowAfter, func() {
		defer close(logged)
		logger.Info("keys: waiting for " + what)
	})
	return func() {
		if !timer.Stop() {
			<-logged
		}
	}
}
