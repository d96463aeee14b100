package vaultkeys_test

import (
	"testing"
	"testing/synctest"

	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// failOneLoad loads the rings while requests to path fail.
func (f *fixture) failOneLoad(t *testing.T, path string) {
	t.Helper()
	f.vault.Fail(func(_, requested string) error {
		if requested == path {
			return vaultapi.ErrUnavailable
		}
		return nil
	})
	_ = f.rings.Load(t.Context())
	f.vault.Fail(nil)
	f.Advance(transit.RecheckInterval)
}

// A restore and a rotation give version 3 a new key. The replica must find its kid, and keep
// the kid of the deactivated version 1 without the help of Redis.
func TestKIDIsDerivedAgainAfterRestore(t *testing.T) {
	t.Parallel()
	for name, notice := range map[string]func(*fixture, *testing.T){
		"failed read": func(f *fixture, t *testing.T) { f.failOneLoad(t, "transit/keys/hs") },
		"failed check": func(f *fixture, t *testing.T) {
			f.failOneLoad(t, "transit/keys/hs")
			f.failOneLoad(t, "transit/verify/hs")
		},
		"lower minimum": func(f *fixture, _ *testing.T) { f.vault.Deactivate("hs", 2) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f, store, deactivatedKID := newDeactivatedFixture(t)
				store.Fail(errRedisDown)
				backup := f.vault.Backup("hs")
				f.vault.Rotate("hs")
				f.vault.Deactivate("hs", 3)
				f.load(t)

				f.vault.Restore("hs", backup)
				f.vault.Rotate("hs")
				f.vault.Deactivate("hs", 3)
				notice(f, t)
				f.load(t)
				late := newReplica(f.Clock, f.vault, nil, bothRings())
				late.load(t)
				if got, want := f.signingKey(t, "hs").KID, late.signingKey(t, "hs").KID; got != want {
					t.Errorf("got kid %s, but a new replica has %s", got, want)
				}
				f.wantVersion1(t, deactivatedKID)
				if got := f.alarmKinds(); got != "key_changed" {
					t.Errorf("got alarms %q, want only key_changed", got)
				}
			})
		})
	}
}

// A version whose kid is unknown has no proof to verify.
func TestUnknownKIDIsNotVerifiedAfterOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, _, _ := newDeactivatedFixture(t)
		late := newReplica(f.Clock, f.vault, nil, bothRings())
		late.load(t)
		late.failOneLoad(t, "transit/keys/hs")
		verified := 0
		f.vault.Fail(func(_, path string) error {
			if path == "transit/verify/hs" {
				verified++
			}
			return nil
		})
		late.load(t)
		if verified != 1 {
			t.Errorf("verified %d proofs, want only that of version 2", verified)
		}
	})
}

// Vault cannot derive the kid of a deactivated version again, so a replica that forgot it would
// report the version as missing until Redis is back.
func TestDeactivatedKIDSurvivesLoginWithoutRedis(t *testing.T) {
	t.Parallel()
	f, store, deactivatedKID := newDeactivatedFixture(t)
	store.Fail(errRedisDown)
	f.vault.Login()
	f.load(t)
	f.wantVersion1(t, deactivatedKID)
	if got := f.alarmKinds(); got != "" {
		t.Errorf("got alarms %q, want none", got)
	}
}

// A new login may lead to a Vault in which version 3 has another key. The replica must find its
// kid without waiting for transit.RecheckInterval, even if the first check fails.
func TestKIDIsDerivedAgainAfterLogin(t *testing.T) {
	t.Parallel()
	f, _, _ := newDeactivatedFixture(t)
	backup := f.vault.Backup("hs")
	f.vault.Rotate("hs")
	f.vault.Deactivate("hs", 3)
	f.load(t)

	f.vault.Restore("hs", backup)
	f.vault.Rotate("hs")
	f.vault.Deactivate("hs", 3)
	f.vault.Login()
	f.vault.Fail(func(op, _ string) error {
		if op == "write" {
			return vaultapi.ErrUnavailable
		}
		return nil
	})
	for range 2 { // the second failure uses up the check that the first one calls for
		_ = f.rings.Load(t.Context())
	}
	f.vault.Fail(nil)
	f.load(t)

	late := newReplica(f.Clock, f.vault, nil, bothRings())
	late.load(t)
	if got, want := f.signingKey(t, "hs").KID, late.signingKey(t, "hs").KID; got != want {
		t.Errorf("got kid %s, but a new replica has %s", got, want)
	}
}
