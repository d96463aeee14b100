package keyadmin_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/admin/keyadmin"
	"signet/redis/redisstate"
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// finish performs the runs that a failed revocation calls for.
func (f *fixture) finish(out *keyadmin.Outcome) {
	f.t.Helper()
	for _, opts := range out.Remaining {
		f.mustRevoke(opts)
	}
}

func (f *fixture) mustRevoke(opts keyadmin.RevokeOptions) {
	f.t.Helper()
	if err := f.tryRevoke(opts); err != nil {
		f.t.Fatalf("%+v: %v", opts, err)
	}
}

// record records the kid of a version of ring "es", as a replica does, and returns it.
func (f *fixture) record(version int) string {
	kid := f.kid("es", version)
	f.redis.KIDs.Set("es", version, kid)
	return kid
}

// Version 1 is retired, version 2 signs and version 3 is revoked.
func TestOlderKIDsWaitForSurvivor(t *testing.T) {
	t.Parallel()
	for denied, wantListed := range map[string][]int{rotatePath: {3}, configPath: {1, 3}, trimPath: {1, 2, 3}} {
		t.Run(denied, func(t *testing.T) {
			t.Parallel()
			f := newThreeVersionFixture(t)
			kids := []string{f.record(1), f.kid("es", 2), f.kid("es", 3)}
			f.vault.Retire("es", 2)
			var elsewhere, want []string
			f.cfg.RevokeAtOtherSites = func(_ context.Context, kids []string) error { elsewhere = kids; return nil }
			f.deny(denied)
			_, out, _ := f.revoke(keyadmin.RevokeOptions{Version: 3, Force: true})
			for _, version := range wantListed {
				want = append(want, kids[version-1])
			}
			f.wantRevokedKIDs(want...)
			f.wantRevokedKIDs(elsewhere...)
			f.wantSignable("after the denial")

			f.cfg.Vault = f.vault
			f.finish(out)
			f.wantRevokedKIDs(kids...)
		})
	}
}

// A version that appears after planning is deleted along with the others if the revocation
// does not see it before rotating.
func TestRevokeListsUnplannedVersion(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	kids := []string{f.kid("es", 1)}
	f.vault.Hook(func(_ context.Context, _, path string) {
		if path == rotatePath {
			f.vault.Rotate("es")
			kids = append(kids, f.kid("es", 2))
		}
	})
	f.mustRevoke(keyadmin.RevokeOptions{Version: 1})
	f.wantRevokedKIDs(kids...)
}

func TestRevokeListsLostKIDs(t *testing.T) {
	t.Parallel()
	all := keyadmin.RevokeOptions{Ring: "es", All: true}
	mark := func(f *fixture) { _ = f.redis.Revoked.MarkSuccessor(f.t.Context(), "es", 2) }

	for name, c := range map[string]struct {
		opts          keyadmin.RevokeOptions
		prepare       func(f *fixture)
		want, wantErr bool
	}{
		"lost":                {opts: all, want: true},
		"number reused":       {opts: all, prepare: func(f *fixture) { f.vault.Rotate("es") }, want: true},
		"lost successor":      {opts: all, prepare: mark, want: true},
		"rotation denied":     {opts: all, prepare: func(f *fixture) { f.deny(rotatePath) }, want: true, wantErr: true},
		"one version":         {opts: keyadmin.RevokeOptions{Ring: "es", Version: 1}},
		"older versions only": {opts: keyadmin.RevokeOptions{Ring: "es", Version: 1, All: true}},
		"forged":              {opts: all, prepare: func(f *fixture) { f.redis.KIDs.Set("es", 2, f.kid("other", 1)) }},
		"unreadable ring":     {opts: all, prepare: func(f *fixture) { f.vault.DeleteKey("other") }, wantErr: true},
		"possible successor":  {opts: all, prepare: func(f *fixture) { mark(f); f.deny(rotatePath) }, wantErr: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, ringConfig("es", signer.ES256), ringConfig("other", signer.EdDSA))
			f.redis.KIDs.Set("es", 2, unknownKID)
			if c.prepare != nil {
				c.prepare(f)
			}
			kid := f.redis.KIDs.Get("es")[2]
			_, out, err := f.revoke(c.opts)
			list, _ := f.redis.Revoked.List(t.Context())

			entry, listed := list[kid]
			expect.Equal(t, "listed", listed, c.want)
			expect.Equal(t, "listed version", entry.Version, 0)
			if (err != nil) != c.wantErr {
				t.Fatalf("got %v, want an error: %t", err, c.wantErr)
			}

			if err == nil {
				return
			}
			f.cfg.Vault = f.vault
			f.vault.CreateKey("other", "ed25519")

			f.finish(out)
			if !slices.Contains(f.redis.Revoked.Get(), kid) && !strings.Contains(err.Error(), "--kid "+kid) {
				t.Errorf("neither %+v nor the error covers the lost kid: %v", out.Remaining, err)
			}
		})
	}
}

// A token for one ring must remain sufficient to revoke a version of that ring.
func TestOlderRecordedKIDWithUnreadableRing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringConfig("es", signer.ES256), ringConfig("other", signer.EdDSA))
	f.record(1)
	f.vault.Rotate("es")
	f.vault.Retire("es", 2)
	f.vault.DeleteKey("other")
	kid := f.kid("es", 2)
	f.mustRevoke(keyadmin.RevokeOptions{Ring: "es", Version: 2})
	f.wantRevokedKIDs(kid)
}

// An overtakenVault calls overtake after each read, which makes the response outdated.
type overtakenVault struct {
	transit.ReadWriter
	overtake func()
}

func (v *overtakenVault) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	defer v.overtake()
	return v.ReadWriter.Read(ctx, path, out)
}

// Replicas have recorded another revocation's successor, which this revocation does not see
// while it plans.
func TestRevokeAllSparesUnseenSuccessor(t *testing.T) {
	t.Parallel()
	for _, lagging := range []bool{false, true} {
		f := newFixture(t)
		leaked := f.kid("es", 1)
		before := f.vault.Backup("es")
		f.vault.Rotate("es")
		after := f.vault.Backup("es")
		if lagging {
			f.record(2)
			_ = f.redis.Revoked.MarkSuccessor(t.Context(), "es", 2)
		}
		f.vault.Restore("es", before)
		f.cfg.Vault = &overtakenVault{f.vault, func() {
			f.vault.Restore("es", after)
			f.record(2)
			f.cfg.Vault = f.vault
		}}
		f.mustRevoke(keyadmin.RevokeOptions{All: true})
		f.wantRevokedKIDs(leaked)
		f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
	}
}

// Redis describes the replicas' Vault, so its version numbers mean nothing in another one.
func TestOtherVaultIgnoresVersionsInRedis(t *testing.T) {
	t.Parallel()
	f := newThreeVersionFixture(t)
	f.cfg.OtherVault = true
	f.vault.Retire("es", 2)
	f.redis.KIDs.Set("es", 1, unknownKID)
	f.redis.Revoked.Set(unknownKID, redisstate.Revocation{Ring: "es", Version: 1, At: f.now.Add(-time.Hour)})
	if l := f.list(); l.Complete || l.Revoked[0].Untrimmed {
		t.Errorf("got %+v, want no claim about the revoked key", l)
	}
}

// Vault no longer derives the kid of a deactivated HS256 version, so only Redis has it.
func TestOverriddenAddressOfSameVault(t *testing.T) {
	t.Parallel()
	for _, same := range []bool{true, false} {
		f := newFixture(t, ringConfig("hs", signer.HS256))
		f.vault.Rotate("hs")
		f.list() // records both kids
		kid := f.redis.KIDs.Get("hs")[1]
		f.vault.Deactivate("hs", 2)
		if !same {
			f.redis.KIDs.Set("hs", 2, unknownKID)
		}
		f.cfg.OtherVault = true
		if got := f.list().Complete; got != same {
			t.Errorf("same Vault = %t: got Complete = %t", same, got)
		}
		if got := findVersion(t, f.list(), "hs", 1).KID; (got == kid) != same {
			t.Errorf("same Vault = %t: got the kid %q for version 1", same, got)
		}
	}
}

// Vault does not list a retired version, so only Redis has its kid.
func TestRevokeRetiredVersionWithRecordedKID(t *testing.T) {
	t.Parallel()
	for _, byKID := range []bool{false, true} {
		f := newThreeVersionFixture(t)
		kid := f.record(1)
		f.record(2)
		f.vault.Retire("es", 2)
		opts := keyadmin.RevokeOptions{Version: 1}
		if byKID {
			opts = keyadmin.RevokeOptions{KIDs: []string{kid}}
		}
		f.mustRevoke(opts)
		f.wantRevokedKIDs(kid)
		f.wantState("es", state{Latest: 3, MinDec: 2, MinEnc: 2, Avail: 2})
	}
}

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
