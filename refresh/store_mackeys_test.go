package refresh_test

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"signet/refresh"
	"signet/refresh/refreshtest"
	"signet/vaultkeys/mackeys"
	"signet/vaultkeys/vaulttest"
)

const macKey = "signet-refresh"

// A macReplica is a store with the real MAC keys of a fake Vault, on the harness's clock.
type macReplica struct {
	harness

	vault *vaulttest.Fake
	keys  *mackeys.Keys
	store *refresh.Store
}

func newMACReplica(t *testing.T) *macReplica {
	t.Helper()
	r := &macReplica{harness: startMiniredis(t)}
	r.vault = vaulttest.New(r.Now)
	r.vault.CreateKey(macKey, "hmac")
	r.restart(t)
	return r
}

func (r *macReplica) restart(t *testing.T) {
	t.Helper()
	r.keys = mackeys.New(mackeys.Config{
		Vault: r.vault, Key: macKey, RefreshInterval: 10 * time.Second, Now: r.Now, Logger: slog.New(slog.DiscardHandler),
	})
	r.store = refreshtest.New(refresh.Config{Redis: r.Redis, Keys: r.keys, Now: r.Now, Idle: 15 * time.Minute})
	r.readAfter(t, 0)
}

// readAfter advances the clock, and then has the replica read the key.
func (r *macReplica) readAfter(t *testing.T, d time.Duration) {
	t.Helper()
	r.Advance(d)
	if err := r.keys.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func (r *macReplica) mustRefresh(t *testing.T, token string) string {
	t.Helper()
	next, err := refreshOnce(t, r.store, token)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// A routine rotation waits for the idle timeout, 15 minutes, before it retires the old version.
// The session refreshes every 5 minutes, and the replica restarts once, at any time.
func TestRoutineRotationKeepsActiveSession(t *testing.T) {
	t.Parallel()
	const step = 10 * time.Second

	for _, firstRefresh := range []time.Duration{0, 50 * time.Second, 5*time.Minute - step} {
		t.Run(firstRefresh.String(), func(t *testing.T) {
			t.Parallel()
			r := newMACReplica(t)

			for restart := time.Duration(0); restart < 15*time.Minute; restart += time.Minute - step {
				token, _ := mustCreate(t, r.store)
				r.vault.Rotate(macKey)

				for elapsed := time.Duration(0); elapsed < 15*time.Minute; elapsed += step {
					if elapsed == restart {
						r.restart(t)
					}
					if elapsed%(5*time.Minute) == firstRefresh {
						token = r.mustRefresh(t, token)
					}
					r.readAfter(t, step)
				}

				latest, _, _ := r.keys.Current()
				r.vault.Retire(macKey, latest)
				r.readAfter(t, step)
				if _, err := refreshOnce(t, r.store, token); err != nil {
					t.Errorf("with a restart after %s: %v", restart, err)
				}
			}
		})
	}
}

// In each history, the session's refresh gets a token of the new version.
func TestBusySessionDoesNotSurviveLogoutOfAllUsers(t *testing.T) {
	t.Parallel()
	for name, history := range map[string]func(t *testing.T, r *macReplica, token string) string{
		"refreshed between the writes": func(t *testing.T, r *macReplica, token string) string {
			t.Helper()
			r.vault.Rotate(macKey)
			for range 6 {
				r.readAfter(t, 10*time.Second)
				token = r.mustRefresh(t, token)
			}
			r.vault.Retire(macKey, 2)
			return token
		},
		"in flight while the replica reads the key": func(t *testing.T, r *macReplica, token string) string {
			t.Helper()
			r.vault.Rotate(macKey)
			r.vault.Retire(macKey, 2)
			attempt, err := r.store.Check(t.Context(), token, "login", "")
			if err != nil {
				t.Fatal(err)
			}
			r.readAfter(t, 0)
			if token, _, err = r.store.Commit(t.Context(), attempt); err != nil {
				t.Fatal(err)
			}
			return token
		},
		"on a replica that missed the retirement": func(t *testing.T, r *macReplica, token string) string {
			t.Helper()
			r.vault.Rotate(macKey)
			r.readAfter(t, 0)
			r.vault.Retire(macKey, 2)
			r.Advance(5 * time.Minute)
			return r.mustRefresh(t, token)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newMACReplica(t)
			token, _ := mustCreate(t, r.store)
			r.readAfter(t, 5*time.Minute)
			token = history(t, r, token)

			r.readAfter(t, 0)
			if _, err := refreshOnce(t, r.store, token); !errors.Is(err, refresh.ErrInvalid) {
				t.Errorf("got %v, want ErrInvalid", err)
			}
		})
	}
}
