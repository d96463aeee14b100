package mackeys_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/vaultkeys/mackeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

// An interceptor calls before ahead of the write whose path ends in suffix. If before returns
// false, the write succeeds without reaching Vault.
type interceptor struct {
	*vaulttest.Fake

	suffix string
	before func(*vaulttest.Fake) (send bool)
}

func (v interceptor) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	if strings.HasSuffix(path, v.suffix) && !v.before(v.Fake) {
		return vaultapi.Meta{}, nil
	}
	return v.Fake.Write(ctx, path, in, out)
}

func TestReplacementSucceedsOnlyIfConfirmedInTime(t *testing.T) {
	t.Parallel()
	drop := func(*vaulttest.Fake) bool { return false }
	delay := func(d time.Duration) func(*vaulttest.Fake) bool {
		return func(*vaulttest.Fake) bool { time.Sleep(d); return true }
	}

	for name, c := range map[string]struct {
		suffix string
		before func(*vaulttest.Fake) bool
		want   string // empty for success
	}{
		"just in time":     {"/config", delay(30 * time.Second), ""},
		"slow rotation":    {"/rotate", delay(31 * time.Second), "took 31s"},
		"slow retirement":  {"/config", delay(31 * time.Second), "took 31s"},
		"lost rotation":    {"/rotate", drop, "did not confirm the rotation"},
		"lost retirement":  {"/config", drop, "did not confirm that the earlier versions are retired"},
		"another rotation": {"/config", func(v *vaulttest.Fake) bool { v.Rotate(macKey); return true }, "rotated again"},
		"sealed before":    {"/rotate", func(v *vaulttest.Fake) bool { v.Seal(true); return true }, "sealed"},
		"sealed between":   {"/config", func(v *vaulttest.Fake) bool { v.Seal(true); return true }, "sealed"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				replacement, err := mackeys.PlanReplacement(t.Context(), interceptor{f.vault, c.suffix, c.before}, transit.Paths{}, macKey)
				if err != nil {
					t.Fatal(err)
				}
				start := time.Now()

				err = replacement.Apply(t.Context())
				if errors.Is(err, vaultapi.ErrUnavailable) && time.Since(start) > 0 {
					t.Errorf("a write was repeated for %s, although its outcome is unknown", time.Since(start))
				}
				if c.want != "" {
					if err == nil || !strings.Contains(err.Error(), c.want) {
						t.Errorf("got %v, want an error with %q", err, c.want)
					}
					return
				}
				if err != nil {
					t.Fatal(err)
				}

				f.load(t)
				f.wantNoSecret(t, 1)
				f.secret(t, 2)
			})
		})
	}
}

// A standby rejects the new minimums until its lag has passed, as OpenBao's does.
type standby struct {
	*vaulttest.Fake

	caughtUp time.Time
}

func (v standby) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	if strings.HasSuffix(path, "/config") && time.Now().Before(v.caughtUp) {
		in = map[string]string{"min_decryption_version": "99"}
	}
	return v.Fake.Write(ctx, path, in, out)
}

func TestReplacementWaitsForStandby(t *testing.T) {
	t.Parallel()
	for lag, want := range map[time.Duration]error{2 * time.Second: nil, time.Hour: vaultapi.ErrBadRequest} {
		t.Run(lag.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f, start := newFixture(t), time.Now()
				replacement, err := mackeys.PlanReplacement(t.Context(), standby{f.vault, start.Add(lag)}, transit.Paths{}, macKey)
				if err != nil {
					t.Fatal(err)
				}
				if err := replacement.Apply(t.Context()); !errors.Is(err, want) || time.Since(start) > 31*time.Second {
					t.Errorf("got %v after %s, want %v within 31s", err, time.Since(start), want)
				}
			})
		})
	}
}

// replaceKey logs out all users, but does not trim the key yet.
func replaceKey(t *testing.T, vault transit.ReadWriter) *mackeys.Replacement {
	t.Helper()
	replacement, err := mackeys.PlanReplacement(t.Context(), vault, transit.Paths{}, macKey)
	if err != nil {
		t.Fatal(err)
	}
	if err := replacement.Apply(t.Context()); err != nil {
		t.Fatal(err)
	}
	return replacement
}

func TestTrimRetriesOnlyForStandby(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		failure     error
		lasts, took time.Duration
		want        error
	}{
		"short lag": {vaultapi.ErrBadRequest, 2 * time.Second, 2 * time.Second, nil},
		"long lag":  {vaultapi.ErrBadRequest, time.Hour, 30 * time.Second, vaultapi.ErrBadRequest},
		"outage":    {vaultapi.ErrUnavailable, time.Hour, 0, vaultapi.ErrUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				vault, start := newFixture(t).vault, time.Now()
				vault.Fail(func(_, path string) error {
					if strings.HasSuffix(path, "/trim") && time.Since(start) < c.lasts {
						return c.failure
					}
					return nil
				})

				err := replaceKey(t, vault).Trim(t.Context())
				if !errors.Is(err, c.want) || time.Since(start) != c.took {
					t.Errorf("got %v after %s, want %v after %s", err, time.Since(start), c.want, c.took)
				}
			})
		})
	}
}

func TestTrimNeedsConfirmation(t *testing.T) {
	t.Parallel()
	lossy := interceptor{newFixture(t).vault, "/trim", func(*vaulttest.Fake) bool { return false }}
	if err := replaceKey(t, lossy).Trim(t.Context()); err == nil || !strings.Contains(err.Error(), "did not confirm") {
		t.Errorf("got %v, want an unconfirmed trim", err)
	}
}

func TestTrimYieldsToLaterLogout(t *testing.T) {
	t.Parallel()
	vault := newFixture(t).vault
	first := replaceKey(t, interceptor{vault, "/trim", func(*vaulttest.Fake) bool {
		t.Error("the overtaken logout sent a trim")
		return true
	}})
	second := replaceKey(t, vault)

	if err := first.Trim(t.Context()); err == nil || !strings.Contains(err.Error(), "rotated again") {
		t.Errorf("before the later logout's trim: got %v, want another rotation", err)
	}

	if err := second.Trim(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := first.Trim(t.Context()); err != nil {
		t.Errorf("after the later logout's trim: %v", err)
	}
}

// Without the read, a trim could collide with a later logout.
func TestNoTrimIfKeyIsUnreadable(t *testing.T) {
	t.Parallel()
	vault := newFixture(t).vault
	replacement := replaceKey(t, vault)
	vault.Fail(func(_, path string) error {
		if strings.HasSuffix(path, "/trim") {
			t.Error("a trim was sent")
		}
		return vaultapi.ErrUnavailable
	})

	if err := replacement.Trim(t.Context()); !errors.Is(err, vaultapi.ErrUnavailable) {
		t.Errorf("got %v, want the read's error", err)
	}
}
