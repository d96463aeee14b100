package keyadmin

import (
	"context"
	"time"

	"signet/internal/wait"
	"signet/vaultkeys"
)

const lockPollInterval = 100 * time.Millisecond

// lock takes the ring's lock. It returns without the lock if Redis fails, if ctx is done, or
// if the ring is still busy at the deadline.
func (o *Operator) lock(ctx context.Context, ring string, deadline time.Time) (unlock func()) {
	defer LogIfSlow(o.cfg.Logger, "the lock on ring "+ring)()
	for {
		unlock, busy := o.tryLock(ctx, ring)
		if busy && !o.cfg.Now().Before(deadline) {
			o.cfg.Logger.Warn("keys: the ring's lock in Redis was not released; continuing without it", "ring", ring)
			return unlock
		}
		if !busy || !o.cfg.Pause(ctx, lockPollInterval) {
			return unlock
		}
	}
}

func (o *Operator) tryLock(ctx context.Context, ring string) (unlock func(), busy bool) {
	ctx, done := o.useRedis(ctx)
	defer done()
	release, busy, _ := o.cfg.Shared.RingLocks.TryLock(ctx, ring, o.lockOwner, vaultkeys.RingLockTTL) // reading the ring reports an outage
	return func() {
		ctx, done := o.useRedis(context.WithoutCancel(ctx))
		defer done()
		// release takes no context. If it is abandoned, the lock expires.
		_, _ = wait.Start(func() (struct{}, error) {
			release()
			return struct{}{}, nil
		}).Wait(ctx)
	}, busy
}

// lock takes the ring's lock, unless r already holds it.
func (r *ringRevoker) lock(ctx context.Context) {
	if r.unlock == nil {
		r.unlock = r.o.lock(ctx, r.plan.Ring, r.lockDeadline)
	}
}

// release releases the ring's lock, if r holds it.
func (r *ringRevoker) release() {
	if r.unlock != nil {
		r.unlock()
		r.unlock = nil
	}
}
