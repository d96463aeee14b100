package keyadmin_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"signet/admin/keyadmin"
	"signet/internal/wait"
	"signet/redisstate"
	"signet/signer"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// Revoking version 3 also deletes versions 1 and 2. The plan must name their kids, unless
// they are already on the revocation list.
func TestPlanDefersUnlistedKIDs(t *testing.T) {
	t.Parallel()
	f := newThreeVersionFixture(t)
	want := []string{f.kid("es", 2)}
	if err := f.redis.Revoked.Revoke(t.Context(), f.kid("es", 1), redisstate.Revocation{Ring: "es", Version: 1}); err != nil {
		t.Fatal(err)
	}
	plan, _, err := f.revoke(keyadmin.RevokeOptions{Version: 3, Force: true})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, k := range plan.Rings[0].Deferred {
		got = append(got, k.KID)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got deferred kids %q, want only that of version 2, %q", got, want)
	}
}

// frozenReads is a Vault whose reads return only when ctx is done.
type frozenReads struct{ transit.ReadWriter }

func (frozenReads) Read(ctx context.Context, _ string, _ any) (vaultapi.Meta, error) {
	<-ctx.Done()
	return vaultapi.Meta{}, ctx.Err()
}

func TestFrozenVaultIsReportedAsUnavailable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.allowTimeouts()
		f.cfg.Vault = frozenReads{f.vault}
		if err := f.tryRevoke(keyadmin.RevokeOptions{Version: 1}); !errors.Is(err, vaultapi.ErrUnavailable) || errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want ErrUnavailable rather than a cancellation", err)
		}
	})
}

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
