package keyadmin_test

import (
	"fmt"
	"strings"
	"testing"

	"signet/admin/keyadmin"
	"signet/redis/redisstate"
	"signet/signer"
)

// Vault cannot supply the kid of version 1, and the entry in Redis has been forged to hold
// the kid of an uncompromised key. That kid must not be revoked, and the plan must include
// a note about it.
//
// In the last test case, the operator deliberately revokes the uncompromised key by its
// kid. The forged entry must not pull the "hs" ring into the revocation.
func TestRevokeWithForgedKID(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ring        string
		prepare     func(f *fixture)
		options     func(f *fixture) keyadmin.RevokeOptions // defaults to version 1 of the case's ring
		wantRevoked func(f *fixture) []string               // the expected revocation list; defaults to empty
	}{
		"live version of the same ring": {
			ring: "es",
			prepare: func(f *fixture) {
				f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
				f.redis.KIDs.Set("es", 1, f.kid("es", 2))
			},
		},
		"live version of another ring": {
			ring: "es",
			prepare: func(f *fixture) {
				f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
				f.redis.KIDs.Set("es", 1, f.kid("other", 1))
			},
		},
		"deactivated HS256 version": {
			ring: "hs",
			prepare: func(f *fixture) {
				f.setMinimums("hs", minimums{MinDec: 1, MinEnc: 2})
				f.redis.KIDs.Set("hs", 1, f.kid("other", 1))
			},
		},
		"all versions up to 1": {
			ring: "hs",
			prepare: func(f *fixture) {
				f.setMinimums("hs", minimums{MinDec: 1, MinEnc: 2})
				f.redis.KIDs.Set("hs", 1, f.kid("other", 1))
			},
			options: func(*fixture) keyadmin.RevokeOptions {
				return keyadmin.RevokeOptions{Ring: "hs", All: true, Version: 1}
			},
		},
		"revoking the recorded kid": {
			ring: "other",
			prepare: func(f *fixture) {
				f.setMinimums("hs", minimums{MinDec: 1, MinEnc: 2})
				f.redis.KIDs.Set("hs", 1, f.kid("other", 1))
			},
			options: func(f *fixture) keyadmin.RevokeOptions {
				return keyadmin.RevokeOptions{KIDs: []string{f.kid("other", 1)}}
			},
			wantRevoked: func(f *fixture) []string { return []string{f.kid("other", 1)} },
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, ringConfig("es", signer.ES256), ringConfig("hs", signer.HS256), ringConfig("other", signer.EdDSA))
			f.vault.Rotate("es")
			f.vault.Rotate("hs")
			f.advance(delay)
			c.prepare(f)
			opts := keyadmin.RevokeOptions{Ring: c.ring, Version: 1}
			if c.options != nil {
				opts = c.options(f)
			}
			var want []string
			if c.wantRevoked != nil {
				want = c.wantRevoked(f)
			}

			p, out, err := f.revoke(opts)
			if err != nil {
				t.Fatal(err)
			}

			if len(p.Rings) != 1 {
				t.Fatalf("got a plan for %d rings, want only ring %s: %+v", len(p.Rings), c.ring, p)
			}
			wantSigningVersion(t, out, c.ring, 2)
			f.wantState(c.ring, state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
			f.wantRevokedKIDs(want...)
			if notes := fmt.Sprint(p.Notes); want == nil && !strings.Contains(notes, "NOT REVOKED") {
				t.Errorf("got notes %s, want a note about the forged kid", notes)
			}
		})
	}
}

// The Redis entry for the "hs" ring is forged to hold the kid of a version in the "hs2"
// ring. Vault cannot derive the kid of either version. The "hs2" version was not selected
// for revocation, so its kid must not be revoked.
func TestRevokeAllIgnoresOtherRings(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringConfig("hs", signer.HS256), ringConfig("hs2", signer.HS256))
	for _, ring := range []string{"hs", "hs2"} {
		f.vault.Rotate(ring)
		f.setMinimums(ring, minimums{MinDec: 1, MinEnc: 2})
	}
	uncompromisedKID := f.redis.KIDs.Get("hs2")[1]
	if uncompromisedKID == "" {
		t.Fatal("no kid is recorded for ring hs2")
	}
	f.redis.KIDs.Set("hs", 1, uncompromisedKID)
	if _, _, err := f.revoke(keyadmin.RevokeOptions{Ring: "hs", All: true, Version: 1}); err != nil {
		t.Fatal(err)
	}
	f.wantRevokedKIDs()
}

// A kid that is known only from Redis could belong to an unreadable ring, so it must not be
// revoked until all rings are readable. The revocation's Vault steps must still run
// immediately.
func TestRevokeRecordedKIDWithUnreadableRing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringConfig("es", signer.ES256), ringConfig("other", signer.EdDSA))
	f.vault.Rotate("es")
	f.advance(delay)
	kid := f.kid("es", 1)
	f.redis.KIDs.Set("es", 1, kid)
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	f.vault.DeleteKey("other")
	if _, _, err := f.revoke(keyadmin.RevokeOptions{Ring: "es", Version: 1}); err == nil || !strings.Contains(err.Error(), `ring "other"`) {
		t.Fatal(err)
	}
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
	f.wantRevokedKIDs()

	f.vault.CreateKey("other", "ed25519")
	if _, _, err := f.revoke(keyadmin.RevokeOptions{Ring: "es", Version: 1}); err != nil {
		t.Fatal(err)
	}
	f.wantRevokedKIDs(kid)
}

// Vault has reused version number 1, so Redis holds both a revocation of the earlier key
// and the recorded kid of the current key. Both kids must be revoked.
func TestRevokeReusedVersionNumber(t *testing.T) {
	t.Parallel()
	f := newThreeVersionFixture(t)
	kid := f.kid("es", 1)
	f.redis.KIDs.Set("es", 1, kid)
	f.redis.Revoked.Set(unknownKID, redisstate.Revocation{Ring: "es", Version: 1, At: f.now})
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	p, _, err := f.revoke(keyadmin.RevokeOptions{Version: 1})
	if err != nil {
		t.Fatal(err)
	}
	f.wantRevokedKIDs(kid, unknownKID)
	notes := fmt.Sprint(p.Notes)
	for _, want := range []string{
		"kid " + kid + " of version 1 is from the kids recorded in Redis, not from Vault",
		"kid " + unknownKID + " of version 1 is from an earlier revocation in Redis, not from Vault",
	} {
		if !strings.Contains(notes, want) {
			t.Errorf("the notes do not contain %q:\n%s", want, notes)
		}
	}
}
