package keyadmin_test

import (
	"strings"
	"testing"

	"signet/admin/keyadmin"
	"signet/internal/redisstate"
	"signet/signer"
)

// TestRevokeWithForgedKID revokes version 1 of a ring (a transit key). Vault does not tell the kid of
// version 1. Usually the kid comes from a note that replicas wrote to Redis. Here the note is forged,
// and names the kid of a good key. The kid of the good key must not get on the revoked list, and the
// plan must say so.
//
// In the last row, the operator revokes that other key by its kid. The forged note says that version 1 of
// ring hs has the same kid. Ring hs must not be revoked because of the note.
func TestRevokeWithForgedKID(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ring     string
		prepare  func(f *fixture)
		suspects func(f *fixture) keyadmin.Suspects // what the operator revokes; nil = version 1 of ring
		revoked  func(f *fixture) []string          // the revoked list afterwards; nil = it stays empty
	}{
		"the note names a live version of the same ring": {
			ring: "es",
			prepare: func(f *fixture) {
				f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
				f.redis.kids["es"][1] = f.kid("es", 2)
			},
		},
		"the note names a live version of another ring": {
			ring: "es",
			prepare: func(f *fixture) {
				f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
				f.redis.kids["es"][1] = f.kid("other", 1)
			},
		},
		"version 1 is of HS256, and below min_encryption_version": {
			ring: "hs",
			prepare: func(f *fixture) {
				f.setMinimums("hs", minimums{MinDec: 1, MinEnc: 2})
				f.redis.kids["hs"][1] = f.kid("other", 1)
			},
		},
		"the operator revokes all versions up to 1": {
			ring: "hs",
			prepare: func(f *fixture) {
				f.setMinimums("hs", minimums{MinDec: 1, MinEnc: 2})
				f.redis.kids["hs"][1] = f.kid("other", 1)
			},
			suspects: func(*fixture) keyadmin.Suspects { return keyadmin.Suspects{Ring: "hs", All: true, Version: 1} },
		},
		"the operator revokes the kid that the note has": {
			ring: "other",
			prepare: func(f *fixture) {
				f.setMinimums("hs", minimums{MinDec: 1, MinEnc: 2})
				f.redis.kids["hs"][1] = f.kid("other", 1)
			},
			suspects: func(f *fixture) keyadmin.Suspects { return keyadmin.Suspects{KIDs: []string{f.kid("other", 1)}} },
			revoked:  func(f *fixture) []string { return []string{f.kid("other", 1)} },
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, ringOf("es", signer.ES256), ringOf("hs", signer.HS256), ringOf("other", signer.EdDSA))
			f.vault.Rotate("es")
			f.vault.Rotate("hs")
			f.advance(delay)
			c.prepare(f)
			s := keyadmin.Suspects{Ring: c.ring, Version: 1}
			if c.suspects != nil {
				s = c.suspects(f)
			}
			var want []string
			if c.revoked != nil {
				want = c.revoked(f)
			}
			p, out, err := f.revoke(s)
			if err != nil {
				t.Fatal(err)
			}
			if len(p.Rings) != 1 {
				t.Fatalf("the plan is for %d rings, want only ring %s: %+v", len(p.Rings), c.ring, p)
			}
			wantSigns(t, out, c.ring, 2)
			f.wantState(c.ring, state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
			f.wantRevokedKIDs(want...)
			if notes := strings.Join(p.Notes, "\n"); want == nil && !strings.Contains(notes, "REFUSED") {
				t.Errorf("notes: %s", notes)
			}
		})
	}
}

// TestRevokeAllSparesOtherRings revokes all versions of the ring hs up to 1. Vault tells the kid of that
// version no longer, and the replicas' note of it is forged: it has the kid of a version of the ring hs2,
// which Vault does not tell either. That version is not revoked, so its kid must not get on the list.
func TestRevokeAllSparesOtherRings(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringOf("hs", signer.HS256), ringOf("hs2", signer.HS256))
	for _, ring := range []string{"hs", "hs2"} {
		f.vault.Rotate(ring)
		f.setMinimums(ring, minimums{MinDec: 1, MinEnc: 2})
	}
	good := f.redis.kids["hs2"][1]
	if good == "" {
		t.Fatal("no replica noted the kid of ring hs2")
	}
	f.redis.kids["hs"][1] = good
	if _, _, err := f.revoke(keyadmin.Suspects{Ring: "hs", All: true, Version: 1}); err != nil {
		t.Fatal(err)
	}
	f.wantRevokedKIDs()
}

// TestRevokeNoteBesideAnUnreadRing revokes a retired version of ring es while ring other cannot be read.
// The kid of the version is known only from a note in Redis. If the note is forged, the kid could belong
// to ring other. So the kid must not get on the revoked list until both rings can be read. The steps in
// Vault must be done at once.
func TestRevokeNoteBesideAnUnreadRing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringOf("es", signer.ES256), ringOf("other", signer.EdDSA))
	f.vault.Rotate("es")
	f.advance(delay)
	kid := f.kid("es", 1)
	f.redis.kids["es"][1] = kid
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	f.vault.DeleteKey("other")
	if _, _, err := f.revoke(keyadmin.Suspects{Ring: "es", Version: 1}); err == nil || !strings.Contains(err.Error(), `ring "other"`) {
		t.Fatal(err)
	}
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
	f.wantRevokedKIDs()

	f.vault.CreateKey("other", "ed25519")
	if _, _, err := f.revoke(keyadmin.Suspects{Ring: "es", Version: 1}); err != nil {
		t.Fatal(err)
	}
	f.wantRevokedKIDs(kid)
}

// TestRevokeReusedNumber revokes version 1, a number that Vault has used for two keys, one after the
// other. Redis has a revocation of the earlier key, and the replicas' note of the present key. Both
// kids must be on the revoked list afterwards.
func TestRevokeReusedNumber(t *testing.T) {
	t.Parallel()
	f := threeVersions(t)
	kid := f.kid("es", 1)
	f.redis.kids["es"][1] = kid
	f.redis.revoked[foreign] = redisstate.Revocation{Ring: "es", Version: 1, At: f.now}
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	p, _, err := f.revoke(keyadmin.Suspects{Version: 1})
	if err != nil {
		t.Fatal(err)
	}
	f.wantRevokedKIDs(kid, foreign)
	notes := strings.Join(p.Notes, "\n")
	for _, want := range []string{
		"kid " + kid + " of version 1 is from Redis' notes, not from Vault",
		"kid " + foreign + " of version 1 is from an earlier revocation in Redis, not from Vault",
	} {
		if !strings.Contains(notes, want) {
			t.Errorf("no note says %q:\n%s", want, notes)
		}
	}
}
