package vaultkeys_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"signet/signer"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

// Raising the minimum versions must disable a stolen version even if the key fails
// validation. The version may have been stolen precisely because the key was made
// exportable.
func TestMinimumsApplyToInvalidKey(t *testing.T) {
	t.Parallel()
	for name, corrupt := range map[string]func(v *vaulttest.Fake){
		"exportable":       func(v *vaulttest.Fake) { v.SetFlags("es", vaulttest.KeyFlags{Exportable: true}) },
		"plaintext backup": func(v *vaulttest.Fake) { v.SetFlags("es", vaulttest.KeyFlags{PlaintextBackup: true}) },
		"unparsable":       func(v *vaulttest.Fake) { v.SetPublicKey("es", 2, "not a key") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, nil)
			f.load(t)
			stolenKID := f.signingKey(t, "es").KID
			f.vault.Rotate("es")
			f.load(t)
			corrupt(f.vault)

			f.vault.Retire("es", 2)
			if err := f.rings.Load(t.Context()); err == nil {
				t.Fatal("bad test setup: Load accepted an invalid key")
			}
			if f.verifies(stolenKID) {
				t.Error("the stolen key is still accepted for verification")
			}
			if kids := f.kids(t); len(kids) != 1 || kids[0] == stolenKID {
				t.Errorf("JWKS = %v, want only version 2", kids)
			}
			if key, err := f.rings.SigningKey("es"); err == nil && key.KID == stolenKID {
				t.Error("the stolen key is still used for signing")
			}
		})
	}
}

// Raised minimum versions also apply to an invalid HS256 key. Version 1 is retired and the
// replica has never loaded version 2, so the ring must not sign at all.
func TestMinimumsApplyToInvalidSymmetricKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil, ring("hs", signer.HS256))
	f.load(t)
	stolenKID := f.signingKey(t, "hs").KID
	f.vault.Rotate("hs")
	f.vault.SetFlags("hs", vaulttest.KeyFlags{Exportable: true})
	f.vault.Retire("hs", 2)
	if err := f.rings.Load(t.Context()); !errors.Is(err, transit.ErrMisconfigured) {
		t.Fatalf("Load: got %v, want ErrMisconfigured", err)
	}
	if f.verifies(stolenKID) {
		t.Error("the stolen key is still accepted for verification")
	}
	if key, err := f.rings.SigningKey("hs"); err == nil {
		t.Errorf("SigningKey returned version %d of an exportable key, want an error", key.Version)
	}
}

// A key is considered deleted only after three reads in a row fail to find it, since a
// single response could come from a lagging standby. The key is then no longer used for
// signing, but it stays published until its tokens expire.
func TestDeletedKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil, ring("es", signer.ES256), ring("other", signer.ES256))
	f.load(t)
	kid := f.signingKey(t, "es").KID
	f.vault.DeleteKey("es")
	// Each call to read reloads both rings and expects an error for the deleted key.
	read := func() {
		t.Helper()
		f.Advance(time.Second)
		if err := f.rings.Load(t.Context()); !errors.Is(err, transit.ErrMisconfigured) {
			t.Fatalf("Load: got %v, want ErrMisconfigured", err)
		}
	}
	read()
	read()
	if f.alarmCount(t, "es", "version_vanished") != 0 || f.signingKey(t, "es").KID != kid {
		t.Fatal("the key was considered deleted after only two reads")
	}
	read()
	if f.alarmCount(t, "es", "version_vanished") != 1 {
		t.Error("no alarm after three reads")
	}
	if _, err := f.rings.SigningKey("es"); !errors.Is(err, signer.ErrUnavailable) {
		t.Errorf("SigningKey for a deleted key: got %v, want ErrUnavailable", err)
	}
	if !f.verifies(kid) || len(f.kids(t)) != 2 {
		t.Error("the deleted key's tokens must verify until they expire")
	}

	f.Advance(maxTTL)
	if f.verifies(kid) || len(f.kids(t)) != 1 {
		t.Errorf("JWKS after max_ttl = %v, want only the other ring's key", f.kids(t))
	}

	// A deleted key must not make RefreshOlderThan fail.
	if err := f.rings.RefreshOlderThan(t.Context(), 0); err != nil {
		t.Errorf("RefreshOlderThan: %v", err)
	}
}

// A missing transit mount is never treated as a deleted key, no matter how many reads fail.
func TestUnmountedEngineIsNotDeletion(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	f.load(t)
	f.vault.Fail(func(string, string) error { return vaultapi.ErrNotMounted })
	for range 2 * transit.Confirmations {
		f.Advance(time.Second)
		if err := f.rings.Load(t.Context()); !errors.Is(err, transit.ErrMisconfigured) {
			t.Fatalf("Load: got %v, want ErrMisconfigured", err)
		}
	}
	f.signingKey(t, "es") // fails the test if signing has stopped
}

// When a key is recreated with another type, the old key is no longer used for signing, but
// it is accepted for verification until its tokens expire.
func TestKeyRecreatedWithDifferentType(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	f.load(t)
	kid := f.signingKey(t, "es").KID
	f.vault.CreateKey("es", "rsa-2048")
	f.Advance(time.Second)
	if err := f.rings.Load(t.Context()); !errors.Is(err, transit.ErrMisconfigured) {
		t.Fatalf("Load: got %v, want ErrMisconfigured", err)
	}
	if _, err := f.rings.SigningKey("es"); !errors.Is(err, signer.ErrUnavailable) {
		t.Errorf("SigningKey after the key was replaced: err = %v, want ErrUnavailable", err)
	}
	if !f.verifies(kid) || !slices.Equal(f.kids(t), []string{kid}) {
		t.Errorf("published kids = %v, want the old key until its last token has expired", f.kids(t))
	}
	f.Advance(maxTTL)
	if f.verifies(kid) {
		t.Error("the old key is still accepted for verification after max_ttl")
	}
}
