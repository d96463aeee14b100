package keyadmin_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"signet/admin/keyadmin"
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// An interruptedVault calls its interrupt function just before its nth request.
type interruptedVault struct {
	transit.ReadWriter
	n         int
	interrupt func()
}

func (v *interruptedVault) countRequest() {
	v.n--
	if v.n == 0 {
		v.interrupt()
	}
}

func (v *interruptedVault) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	v.countRequest()
	return v.ReadWriter.Read(ctx, path, out)
}

func (v *interruptedVault) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	v.countRequest()
	return v.ReadWriter.Write(ctx, path, in, out)
}

// A revocation is interrupted by two more runs of the same command. The test is repeated
// with the interruption placed before each Vault request in turn. Version 2, which replaces
// the leaked version, must survive all three runs.
func TestConcurrentRevokeAll(t *testing.T) {
	t.Parallel()
	for name, opts := range map[string]keyadmin.RevokeOptions{"--all": {All: true}, "--all --rotate": {All: true, Rotate: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for n := 1; ; n++ {
				f := newFixture(t)
				leakedKID := f.kid("es", 1)

				vault := &interruptedVault{ReadWriter: f.vault, n: n, interrupt: func() {
					f.cfg.Vault = f.vault
					f.redis.RingLocks.Clear() // the other runs would wait for the interrupted one
					for range 2 {
						if _, _, err := f.revoke(opts); err != nil {
							t.Error(err)
						}
					}
				}}

				f.cfg.Vault = vault
				_, out, err := f.revoke(opts)
				if err != nil {
					t.Fatalf("interrupted before request %d: %v", n, err)
				}

				s, when := f.state("es"), fmt.Sprintf("interrupted before request %d", n)
				expect.Equal(t, when+": min_available_version", s.Avail, 2)
				expect.Equal(t, when+": min_decryption_version", s.MinDec, 2)
				if got := out.SigningVersions["es"]; got < 2 {
					t.Errorf("%s: got signing version %d, want at least 2", when, got)
				}
				f.wantRevokedKIDs(leakedKID)

				if wasInterrupted := vault.n <= 0; !wasInterrupted {
					return
				}
			}
		})
	}
}

// A second revocation is planned while the first is waiting for concurrent runs to finish
// planning. Each revocation then adds a version, and both new versions must survive.
func TestConcurrentRevokeAllHS256(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringConfig("hs", signer.HS256))
	revokeAll := keyadmin.RevokeOptions{All: true}
	leakedKID := f.firstHMACKID()
	secondOperator := f.operator()
	var secondPlan *keyadmin.RevocationPlan
	f.cfg.Pause = func(ctx context.Context, _ time.Duration) bool {
		var err error
		secondPlan, err = secondOperator.PlanRevoke(ctx, revokeAll)
		return err == nil
	}
	// Interrupt after two reads of the ring, each of which takes two requests.
	f.cfg.Vault = &interruptedVault{ReadWriter: f.vault, n: 5, interrupt: func() {
		if _, err := secondOperator.Revoke(t.Context(), secondPlan); err != nil {
			t.Error(err)
		}
	}}
	if _, _, err := f.revoke(revokeAll); err != nil {
		t.Fatal(err)
	}
	f.wantState("hs", state{Latest: 3, MinDec: 2, MinEnc: 2, Avail: 2})
	f.wantRevokedKIDs(leakedKID)
}

// A successor is a version that a revocation adds to replace the revoked versions.
func TestRevokeAllKeepsOnlyRecentSuccessors(t *testing.T) {
	t.Parallel()
	revokeAll := keyadmin.RevokeOptions{All: true}

	for name, c := range map[string]struct {
		algorithm   signer.Algorithm
		betweenRuns func(f *fixture) // runs after the first revocation has added version 2
		secondOpts  keyadmin.RevokeOptions
		wantOldest  int
	}{
		"just added":                     {signer.ES256, func(f *fixture) { f.advance(9 * time.Second) }, revokeAll, 2},
		"past the grace period":          {signer.ES256, func(f *fixture) { f.advance(10 * time.Second) }, revokeAll, 3},
		"selected explicitly":            {signer.ES256, func(*fixture) {}, keyadmin.RevokeOptions{All: true, Version: 2}, 3},
		"followed by a regular rotation": {signer.ES256, func(f *fixture) { f.vault.Rotate("hs") }, revokeAll, 4},
		"not marked as a successor":      {signer.ES256, func(f *fixture) { f.redis.Revoked.ClearSuccessors() }, revokeAll, 3},
		"HS256, no creation time":        {signer.HS256, func(*fixture) {}, revokeAll, 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, ringConfig("hs", c.algorithm))
			if _, _, err := f.revoke(revokeAll); err != nil {
				t.Fatal(err)
			}
			c.betweenRuns(f)

			plan, _, err := f.revoke(c.secondOpts)
			if err != nil {
				t.Fatal(err)
			}
			f.wantState("hs", state{Latest: c.wantOldest, MinDec: c.wantOldest, MinEnc: c.wantOldest, Avail: c.wantOldest})

			reported := strings.Contains(fmt.Sprint(plan.Notes), "version 2 is kept")
			if kept := c.wantOldest == 2; reported != kept {
				t.Errorf("want a note that version 2 is kept: %t; got notes %q", kept, plan.Notes)
			}
		})
	}
}

// A concurrent revocation has already rotated the ring, but has yet to mark the new version
// as a successor. The revocation under test must wait for the mark and keep that version.
func TestRevokeAllWaitsForSuccessorMark(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.Rotate("es")
	f.cfg.Pause = func(ctx context.Context, _ time.Duration) bool {
		return f.redis.Revoked.MarkSuccessor(ctx, "es", 2) == nil
	}
	if _, _, err := f.revoke(keyadmin.RevokeOptions{All: true}); err != nil {
		t.Fatal(err)
	}
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
}
