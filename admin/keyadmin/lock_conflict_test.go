package keyadmin_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/admin/keyadmin"
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

const (
	rotatePath = "transit/keys/es/rotate"
	configPath = "transit/keys/es/config"
	trimPath   = "transit/keys/es/trim"
)

var errConflict = vaultError(vaultapi.ErrConflict, http.StatusInternalServerError, "transaction commit failed")

// keyCommands holds a function for each command. Each function succeeds with a fixture from
// newPlannableFixture.
var keyCommands = map[string]func(f *fixture) error{
	"rotate": func(f *fixture) error { return f.operator().Apply(f.t.Context(), f.planRotate(), withoutForce) },
	"retire": func(f *fixture) error {
		return f.operator().Apply(f.t.Context(), f.planRetire(keyadmin.RetireOptions{}), withoutForce)
	},
	"trim":   func(f *fixture) error { return f.operator().Apply(f.t.Context(), f.planTrim(), withoutForce) },
	"revoke": func(f *fixture) error { return f.tryRevoke(keyadmin.RevokeOptions{All: true}) },
}

func (f *fixture) locked(ctx context.Context) bool {
	unlock, busy, _ := f.redis.RingLocks.TryLock(ctx, "es", "test", time.Minute)
	unlock()
	return busy
}

func TestWritesHoldRingLock(t *testing.T) {
	t.Parallel()
	for name, command := range keyCommands {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newPlannableFixture(t)
			readLocked := false
			f.vault.Hook(func(ctx context.Context, op, path string) {
				if op == "read" {
					readLocked = f.locked(ctx)
				} else if strings.HasPrefix(path, "transit/keys/") && (!readLocked || !f.locked(ctx)) {
					t.Errorf("wrote to %s without holding the lock since the last read", path)
				}
			})
			if err := command(f); err != nil || len(f.steps) == 0 {
				t.Errorf("got writes %v and error %v, want only writes", f.steps, err)
			}
			if f.locked(t.Context()) {
				t.Error("the ring is still locked")
			}
		})
	}
}

func TestCommandsWaitForRingLock(t *testing.T) {
	t.Parallel()
	for name, command := range keyCommands {
		for lock, c := range map[string]struct {
			ttl, wantWait time.Duration
			failure       error
		}{
			"released": {ttl: 2 * time.Second, wantWait: 2 * time.Second},
			"forged":   {ttl: time.Hour, wantWait: vaultkeys.RingLockTTL},
			"outage":   {ttl: time.Hour, failure: errDown},
		} {
			t.Run(name+", "+lock, func(t *testing.T) {
				t.Parallel()
				f := newPlannableFixture(t)
				f.redis.RingLocks.Set("es", c.ttl)
				f.redis.RingLocks.Fail(c.failure)
				start := f.now
				if err := command(f); err != nil || len(f.steps) == 0 {
					t.Errorf("got writes %v and error %v, want only writes", f.steps, err)
				}

				want := c.wantWait
				if name == "revoke" && lock == "forged" {
					want += 2 * time.Second // before the rotation
				}
				if got := f.now.Sub(start); got != want {
					t.Errorf("waited %v, want %v", got, want)
				}
			})
		}
	}
}

// Locks that are never released must not add up across rings, and must not keep a revocation
// from learning that Vault denies the rotation.
func TestRevokeWithStuckLocks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, ringConfig("a", signer.ES256), ringConfig("b", signer.ES256), ringConfig("c", signer.ES256))
		f.allowTimeouts()
		f.cfg.Timeout = time.Minute
		kidA, kidB := f.kid("a", 1), f.kid("b", 1)
		for _, ring := range f.cfg.Rings {
			f.redis.RingLocks.Set(ring.Name, time.Hour)
		}
		f.deny("transit/keys/c/rotate")
		start := time.Now()
		_, out, err := f.revoke(keyadmin.RevokeOptions{All: true})
		if !errors.Is(err, vaultapi.ErrPermissionDenied) {
			t.Fatalf("got %v, want ErrPermissionDenied", err)
		}
		expect.Equal(t, "skipped rings", len(out.Skipped), 1)
		expect.Equal(t, "rings with a signing version", len(out.SigningVersions), 2)
		f.wantRevokedKIDs(kidA, kidB)
		if got, want := time.Since(start), 2*time.Second+vaultkeys.RingLockTTL; got != want {
			t.Errorf("took %v, want %v", got, want)
		}
	})
}

// The process exits when Revoke returns, which would cancel a rotation in flight.
func TestInterruptedRevokeFinishesRotation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		o := f.operator()
		p, err := o.PlanRevoke(t.Context(), keyadmin.RevokeOptions{Version: 1})
		if err != nil {
			t.Fatal(err)
		}
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()

		f.vault.Hook(func(_ context.Context, _, path string) {
			if path == rotatePath {
				interrupt()
				time.Sleep(time.Second) // generating the key
			}
		})

		if _, err := o.Revoke(ctx, p); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want %v", err, context.Canceled)
		}
		f.wantState("es", state{Latest: 2, MinDec: 1})
		if f.locked(t.Context()) {
			t.Error("the ring is still locked")
		}
	})
}

// A command that had to wait must not repeat what the holder of the lock has done.
func TestRingIsRereadAfterWaiting(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]error{"rotate": keyadmin.ErrChanged, "revoke": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newPlannableFixture(t)
			f.redis.RingLocks.Set("es", time.Hour)
			f.cfg.Pause = func(context.Context, time.Duration) bool {
				f.vault.Rotate("es")
				f.redis.RingLocks.Clear()
				return true
			}
			if err := keyCommands[name](f); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
			if n := f.vault.Calls("write", rotatePath); n > 0 {
				t.Errorf("sent %d rotations, want none", n)
			}
		})
	}
}

// A conflictingVault fails a write to path as OpenBao 2.6 does when it cannot commit: later
// reads show a rotation or trim, but not a change of the minimum versions.
type conflictingVault struct {
	transit.ReadWriter
	t      *testing.T
	path   string
	failed bool
}

func (v *conflictingVault) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	if v.failed && strings.HasPrefix(path, "transit/keys/") {
		v.t.Errorf("wrote to %s after the conflict", path)
	}
	if path != v.path {
		return v.ReadWriter.Write(ctx, path, in, out)
	}
	v.failed = true
	if path == configPath {
		return vaultapi.Meta{}, errConflict
	}
	meta, err := v.ReadWriter.Write(ctx, path, in, out)
	return meta, errors.Join(err, errConflict)
}

func wantConflict(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, vaultapi.ErrConflict) || !strings.Contains(err.Error(), "bao plugin reload -mounts=transit/") {
		t.Errorf("got %v, want a conflict and its remedy", err)
	}
}

func TestApplyStopsAtConflict(t *testing.T) {
	t.Parallel()
	for name, path := range map[string]string{"rotate": rotatePath, "retire": configPath, "trim": trimPath} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newPlannableFixture(t)
			f.cfg.Vault = &conflictingVault{ReadWriter: f.vault, t: t, path: path}
			wantConflict(t, keyCommands[name](f))
		})
	}
}

// After a conflict, the kids must be revoked, and the rest must be left to another run.
func TestRevokeStopsAtConflict(t *testing.T) {
	t.Parallel()
	for _, path := range []string{rotatePath, configPath, trimPath} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			f := newPlannableFixture(t) // has a retired version, which a full storage would have trimmed
			kids := []string{f.kid("es", 3)}
			if path == trimPath { // the minimums were raised above version 2
				kids = append(kids, f.kid("es", 2))
			}
			f.cfg.Vault = &conflictingVault{ReadWriter: f.vault, t: t, path: path}
			_, out, err := f.revoke(keyadmin.RevokeOptions{Version: 3})
			wantConflict(t, err)
			f.wantRevokedKIDs(kids...)
			if len(out.Remaining) == 0 || len(out.Skipped) > 0 {
				t.Errorf("got remaining runs %+v and skipped rings %+v, want only remaining runs", out.Remaining, out.Skipped)
			}
		})
	}
}

func TestNoTrimWhileLowestVersionIsUnlisted(t *testing.T) {
	t.Parallel()
	f := newPlannableFixture(t)
	f.vault.Hide("es", 2, true)
	_, err := f.operator().PlanTrim(t.Context(), "")
	wantConflict(t, err)

	f.failWrites(rotatePath, vaultError(vaultapi.ErrUnavailable, http.StatusInternalServerError, "put failed due to value being too large"))
	err = f.tryRevoke(keyadmin.RevokeOptions{All: true})
	if n := f.vault.Calls("write", trimPath); err == nil || n > 0 {
		t.Errorf("got %d trims and error %v, want only an error", n, err)
	}
}
