package keyadmin_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"signet/admin/keyadmin"
	"signet/internal/wait"
	"signet/signer"
)

// slowLocks grants every lock after a delay, and counts the outcomes.
type slowLocks struct {
	delay             time.Duration
	granted, timedOut atomic.Int32
}

func (l *slowLocks) TryLock(ctx context.Context, _, _ string, _ time.Duration) (unlock func(), busy bool, err error) {
	if wait.Sleep(ctx, l.delay) {
		l.granted.Add(1)
	} else {
		l.timedOut.Add(1)
	}
	return func() {}, false, ctx.Err()
}

// The locks of one ring fit in the Redis budget, but those of three rings do not.
func TestSlowRedisLocksEveryRing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, ringConfig("a", signer.ES256), ringConfig("b", signer.ES256), ringConfig("c", signer.ES256))
		f.allowTimeouts()
		locks := &slowLocks{}
		f.cfg.Shared.RingLocks = locks
		f.cfg.RevokeAtOtherSites = func(context.Context, []string) error { // precedes the steps in Vault
			locks.delay = 2 * time.Second
			return nil
		}
		if _, _, err := f.revoke(keyadmin.RevokeOptions{All: true, Force: true}); err != nil {
			t.Fatal(err)
		}
		if granted, timedOut := locks.granted.Load(), locks.timedOut.Load(); granted < 3 || timedOut > 0 {
			t.Errorf("got %d locks and %d timeouts, want a lock on each ring and no timeout", granted, timedOut)
		}
	})
}
