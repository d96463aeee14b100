package keyadmin_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/admin/keyadmin"
	"signet/signer"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// unknownKID is a well-formed kid that does not belong to any ring.
const unknownKID = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"

func (f *fixture) revoke(opts keyadmin.RevokeOptions) (*keyadmin.RevocationPlan, *keyadmin.Outcome, error) {
	f.t.Helper()
	o := f.operator()
	p, err := o.PlanRevoke(f.t.Context(), opts)
	if err != nil {
		f.t.Fatal(err)
	}
	f.steps = nil
	out, err := o.Revoke(f.t.Context(), p)
	return p, out, err
}

func TestRevoke(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		options     func(f *fixture) keyadmin.RevokeOptions
		want        state
		wantSigning int   // the signing version after the revocation; zero if no ring changes
		affected    []int // versions to delete and revoke; if empty, the kids in RevokeOptions must be revoked
		writes      int
	}{
		"retiring version": {
			options: func(*fixture) keyadmin.RevokeOptions { return keyadmin.RevokeOptions{Version: 1} },
			want:    state{Latest: 3, MinDec: 2, MinEnc: 2, Avail: 2}, wantSigning: 2, affected: []int{1}, writes: 2,
		},
		"retiring version with a higher min_encryption_version": {
			options: func(f *fixture) keyadmin.RevokeOptions {
				f.setMinimums("es", minimums{MinDec: 1, MinEnc: 3})
				return keyadmin.RevokeOptions{Version: 1}
			},
			want: state{Latest: 3, MinDec: 2, MinEnc: 3, Avail: 2}, wantSigning: 3, affected: []int{1}, writes: 2,
		},
		"active version": {
			options: func(*fixture) keyadmin.RevokeOptions { return keyadmin.RevokeOptions{Ring: "es", Version: 2} },
			want:    state{Latest: 3, MinDec: 3, MinEnc: 3, Avail: 3}, wantSigning: 3, affected: []int{1, 2}, writes: 2,
		},
		"active version by kid": {
			options: func(f *fixture) keyadmin.RevokeOptions { return keyadmin.RevokeOptions{KIDs: []string{f.kid("es", 2)}} },
			want:    state{Latest: 3, MinDec: 3, MinEnc: 3, Avail: 3}, wantSigning: 3, affected: []int{1, 2}, writes: 2,
		},
		"active version with Rotate": {
			options: func(*fixture) keyadmin.RevokeOptions { return keyadmin.RevokeOptions{Version: 2, Rotate: true} },
			want:    state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4}, wantSigning: 4, affected: []int{1, 2, 3}, writes: 3,
		},
		"published version": {
			options: func(*fixture) keyadmin.RevokeOptions { return keyadmin.RevokeOptions{Version: 3} },
			want:    state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4}, wantSigning: 4, affected: []int{1, 2, 3}, writes: 3,
		},
		"all versions": {
			options: func(*fixture) keyadmin.RevokeOptions { return keyadmin.RevokeOptions{All: true} },
			want:    state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4}, wantSigning: 4, affected: []int{1, 2, 3}, writes: 3,
		},
		"all versions up to the active one": {
			options: func(*fixture) keyadmin.RevokeOptions {
				return keyadmin.RevokeOptions{All: true, Ring: "es", Version: 2}
			},
			want: state{Latest: 3, MinDec: 3, MinEnc: 3, Avail: 3}, wantSigning: 3, affected: []int{1, 2}, writes: 2,
		},
		"unknown kid": {
			options: func(*fixture) keyadmin.RevokeOptions { return keyadmin.RevokeOptions{KIDs: []string{unknownKID}} },
			want:    state{Latest: 3, MinDec: 1, MinEnc: 0},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newThreeVersionFixture(t)
			s := c.options(f)
			var kids []string
			for _, v := range c.affected {
				kids = append(kids, f.kid("es", v))
			}
			if len(kids) == 0 {
				kids = s.KIDs
			}
			slices.Sort(kids)

			p, out, err := f.revoke(s)
			if err != nil {
				t.Fatal(err)
			}
			f.wantState("es", c.want)
			f.wantRevokedKIDs(kids...)
			wantSigningVersion(t, out, "es", c.wantSigning)
			wantAffected(t, p, c.affected)
			if !slices.Equal(out.AllKIDs, kids) {
				t.Errorf("got AllKIDs %q, want %q", out.AllKIDs, kids)
			}

			var planned []keyadmin.Step
			for _, r := range p.Rings {
				planned = append(planned, r.Steps...)
				if r.Next != c.wantSigning {
					t.Errorf("got Next %d, want %d", r.Next, c.wantSigning)
				}
			}
			isListWrite := func(s keyadmin.Step) bool { return s.Path == "revocation list" }
			written := slices.DeleteFunc(slices.Clone(f.steps), isListWrite)
			if len(written) != c.writes {
				t.Errorf("wrote %v to Vault, want %d writes", written, c.writes)
			}
			if fmt.Sprint(written) != fmt.Sprint(planned) {
				t.Errorf("wrote %v to Vault, but planned %v", written, planned)
			}
			for _, v := range c.affected {
				if !strings.Contains(f.log.String(), "public_key") || !strings.Contains(f.log.String(), fmt.Sprintf("version=%d ", v)) {
					t.Errorf("the public key of version %d is not in the log:\n%s", v, f.log)
				}
			}

			// Rerun the revocation in the way that `signet keys revoke` suggests. On its
			// own, --all would revoke the new version, so it is combined with --version.
			// Likewise, --rotate could add another version, so it is combined with --above.
			if s.Rotate {
				s.Above = p.Rings[0].Above
			}
			if s.All && s.Version == 0 {
				s = keyadmin.RevokeOptions{All: true, Ring: "es", Version: f.state("es").Latest - 1} // the first run added one version
			}
			firstRun := f.steps
			if _, _, err := f.revoke(s); err != nil || len(f.steps) > 0 {
				t.Errorf("the rerun wrote %v (the first run wrote %v) and returned error %v; want no writes and no error", f.steps, firstRun, err)
			}
			f.wantState("es", c.want)
		})
	}
}

func wantSigningVersion(t *testing.T, out *keyadmin.Outcome, ring string, version int) {
	t.Helper()
	if out.SigningVersions[ring] != version {
		t.Errorf("got signing version %d for ring %s, want %d", out.SigningVersions[ring], ring, version)
	}
}

func wantAffected(t *testing.T, p *keyadmin.RevocationPlan, want []int) {
	t.Helper()
	var got []int
	for _, r := range p.Rings {
		for _, v := range r.Affected {
			got = append(got, v.Version)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got affected versions %v, want %v", got, want)
	}
}

// newThreeVersionFixture returns a fixture in which version 1 is retiring, version 2 is
// active and version 3 is published.
func newThreeVersionFixture(t *testing.T) *fixture {
	t.Helper()
	f := newFixture(t)
	f.vault.Rotate("es")
	f.advance(time.Hour)
	f.vault.Rotate("es")
	f.advance(time.Minute)
	return f
}

func TestRevokeNeverPromotesRevokedVersion(t *testing.T) {
	t.Parallel()
	for name, revokeKID := range map[string]func(f *fixture, kid string){
		"revoked in Redis":             func(f *fixture, kid string) { f.redis.Revoked.Add(kid) },
		"revoked in the configuration": func(f *fixture, kid string) { f.cfg.RevokedKIDs = []string{kid} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newThreeVersionFixture(t)
			revokeKID(f, f.kid("es", 3))
			_, out, err := f.revoke(keyadmin.RevokeOptions{Version: 1})
			if err != nil {
				t.Fatal(err)
			}
			wantSigningVersion(t, out, "es", 4)
			f.wantState("es", state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4})
		})
	}
}

func TestRevokeInterrupted(t *testing.T) {
	t.Parallel()
	for _, s := range []keyadmin.RevokeOptions{{Version: 2}, {Version: 2, Rotate: true}, {Version: 3}, {All: true, Ring: "es", Version: 3}} {
		for _, responseLost := range []bool{false, true} {
			t.Run(fmt.Sprintf("%+v responseLost=%v", s, responseLost), func(t *testing.T) {
				t.Parallel()
				uninterrupted := newThreeVersionFixture(t)
				if _, _, err := uninterrupted.revoke(s); err != nil {
					t.Fatal(err)
				}
				n := 1
				for interruptAndRerun(t, s, n, responseLost, uninterrupted.state("es")) {
					n++
				}
				// A revocation makes at least two writes, with a read before each write and
				// a final read at the end.
				if interrupted := n - 1; interrupted < 5 {
					t.Errorf("interrupted %d requests, want at least 5", interrupted)
				}
			})
		}
	}
}

func (f *fixture) tryRevoke(opts keyadmin.RevokeOptions) error {
	p, err := f.operator().PlanRevoke(f.t.Context(), opts)
	if err != nil {
		return err
	}
	_, err = f.operator().Revoke(f.t.Context(), p)
	return err
}

// interruptAndRerun makes the nth request of a revocation fail, and then reruns the
// revocation. It returns false if the first run sent fewer than n requests.
func interruptAndRerun(t *testing.T, opts keyadmin.RevokeOptions, n int, responseLost bool, want state) bool {
	t.Helper()
	f := newThreeVersionFixture(t)
	kid := f.kid("es", opts.Version)
	conn := f.failRequest(n, responseLost, vaultapi.ErrPermissionDenied)
	f.cfg.Vault = conn
	_ = f.tryRevoke(opts) // the error is ignored because some failures are harmless
	if conn.Count < n {
		return false
	}

	f.cfg.Vault = f.vault
	rerun := opts
	if opts.Rotate {
		rerun.Above = 3 // keeps the rerun from adding another version
	}
	if n%2 == 0 && !opts.All {
		// When n is even, rerun by kid. By now, Vault might have stopped listing that kid.
		rerun = keyadmin.RevokeOptions{KIDs: []string{kid}, Rotate: opts.Rotate, Above: rerun.Above}
	}
	if _, _, err := f.revoke(rerun); err != nil {
		t.Fatal(err)
	}
	f.wantState("es", want)
	if !slices.Contains(f.redis.Revoked.Get(), kid) {
		t.Errorf("interrupted at request %d: the kid is not on the revocation list after the second run", n)
	}
	return true
}

// A single run must complete the revocation despite a retryable error. Its outcome must
// list every removed version, even if the response to the write that removed it was lost.
func TestRevokeRetries(t *testing.T) {
	t.Parallel()
	for _, failure := range []error{vaultapi.ErrUnavailable, vaultapi.ErrSealed, vaultapi.ErrBadRequest} {
		for _, responseLost := range []bool{false, true} {
			for n := 1; ; n++ {
				f := newThreeVersionFixture(t)
				p, err := f.operator().PlanRevoke(t.Context(), keyadmin.RevokeOptions{Version: 3})
				if err != nil {
					t.Fatal(err)
				}
				conn := f.failRequest(n, responseLost, failure)
				f.cfg.Vault = conn
				out, err := f.operator().Revoke(t.Context(), p)
				if err != nil {
					t.Fatalf("request %d: %v", n, err)
				}
				f.wantState("es", state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4})
				wantOutcomeRemoved(t, out, 1, 2, 3)
				if conn.Count < n { // the failure has now been injected into every request
					break
				}
			}
		}
	}
}

func wantOutcomeRemoved(t *testing.T, out *keyadmin.Outcome, versions ...int) {
	t.Helper()
	var got []int
	for _, v := range out.Removed["es"] {
		got = append(got, v.Version)
	}
	if !slices.Equal(got, versions) {
		t.Errorf("got removed versions %v, want %v", got, versions)
	}
}

// Iteration n changes the ring just before the revocation's nth request. Eight iterations
// cover every request, because an undisturbed revocation sends fewer than eight.
func TestRevokeWithConcurrentChanges(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(f *fixture){
		"rotation": func(f *fixture) { f.vault.Rotate("es") },
		"a keeper raises min_encryption_version": func(f *fixture) {
			if s := f.state("es"); s.MinEnc < s.Latest {
				f.setMinimums("es", minimums{MinDec: s.MinDec, MinEnc: s.Latest})
			}
		},
		"identical revocation": func(f *fixture) {
			if _, _, err := f.revoke(keyadmin.RevokeOptions{Version: 2}); err != nil {
				f.t.Error(err)
			}
		},
		"min_encryption_version is lowered": func(f *fixture) {
			if s := f.state("es"); s.MinEnc > s.MinDec {
				f.setMinimums("es", minimums{MinDec: s.MinDec, MinEnc: s.MinDec})
			}
		},
		"both minimums are lowered": func(f *fixture) {
			if s := f.state("es"); s.Avail <= 1 { // Vault rejects minimums below min_available_version
				f.setMinimums("es", minimums{MinDec: 1, MinEnc: 1})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for n := 1; n <= 8; n++ {
				f := newThreeVersionFixture(t)
				older, kid := f.kid("es", 1), f.kid("es", 2)

				requests := 0
				f.vault.Hook(func(context.Context, string, string) {
					requests++
					if requests == n {
						f.vault.Hook(nil)
						change(f)
					}
				})

				_, out, err := f.revoke(keyadmin.RevokeOptions{Version: 2})
				if err != nil {
					t.Fatalf("change before request %d: %v", n, err)
				}

				if s := f.state("es"); s.Avail < 3 {
					t.Errorf("change before request %d: got %+v, want version 2 deleted", n, s)
				}
				if signing := out.SigningVersions["es"]; signing < 3 {
					t.Errorf("change before request %d: got signing version %d, want at least 3", n, signing)
				}
				f.wantRevokedKIDs(older, kid)
			}
		})
	}
}

// In this test, Vault rejects every trim, as it would if someone kept lowering the minimum
// versions. The revocation must time out and report the ring's last known state.
func TestRevokeTimesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newThreeVersionFixture(t)
		f.allowTimeouts()
		f.cfg.Vault = &failingVault{ReadWriter: f.vault, suffix: "transit/keys/es/trim", err: vaultapi.ErrBadRequest}
		_, _, err := f.revoke(keyadmin.RevokeOptions{Version: 2})
		if !errors.Is(err, keyadmin.ErrTimeout) {
			t.Fatalf("got %v, want %v", err, keyadmin.ErrTimeout)
		}
		for _, want := range []string{"min_available_version 0", `ring "es"`} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("the error does not contain %q: %v", want, err)
			}
		}
	})
}

// If the key was rotated to the wrong type, another rotation would also create an unusable
// version. The revocation must therefore leave the ring unchanged.
func TestRevokeDoesNotAddUnusableVersion(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.RotateTo("es", "rsa-2048")
	_, _, err := f.revoke(keyadmin.RevokeOptions{Version: 1})
	for _, want := range []string{"version 2", "rotate the key back to its previous type"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	f.wantState("es", state{Latest: 2, MinDec: 1})
	f.wantRevokedKIDs()
}

type failingVault struct {
	transit.ReadWriter
	suffix string
	err    error
}

func (v *failingVault) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	if strings.HasSuffix(path, v.suffix) {
		return vaultapi.Meta{}, v.err
	}
	return v.ReadWriter.Write(ctx, path, in, out)
}

func wantNoneMissing(t *testing.T, out *keyadmin.Outcome) {
	t.Helper()
	if len(out.Missing) > 0 {
		t.Errorf("the kids %q are not on the revocation list", out.Missing)
	}
}

// Without Redis, the revocation list cannot be read and might include version 3. The
// revocation must therefore create a new signing version.
func TestRevokeWithoutRedis(t *testing.T) {
	t.Parallel()
	f := newThreeVersionFixture(t)
	kids := []string{f.kid("es", 2), f.kid("es", 1), f.kid("es", 3)}
	f.redis.Fail(errDown)
	_, out, err := f.revoke(keyadmin.RevokeOptions{Version: 2})
	if !errors.Is(err, keyadmin.ErrNotListed) {
		t.Fatalf("got %v, want %v", err, keyadmin.ErrNotListed)
	}
	if !slices.Equal(out.Missing, kids) {
		t.Errorf("got missing kids %q, want %q", out.Missing, kids)
	}
	f.wantState("es", state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4})

	f.redis.Fail(nil)
	f.finish(out)
	f.wantRevokedKIDs(kids...)
	f.wantState("es", state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4})
}

// Version 3 was on the revocation list when the plan was built, so it must not become the
// signing version even though the list can no longer be read.
func TestRevokeWhenRedisFailsAfterPlanning(t *testing.T) {
	t.Parallel()
	f := newThreeVersionFixture(t)
	f.redis.Revoked.Add(f.kid("es", 3))
	p, err := f.operator().PlanRevoke(t.Context(), keyadmin.RevokeOptions{Version: 2})
	if err != nil {
		t.Fatal(err)
	}
	f.redis.Fail(errDown)
	out, err := f.operator().Revoke(t.Context(), p)
	if !errors.Is(err, keyadmin.ErrNotListed) {
		t.Errorf("got %v, want %v", err, keyadmin.ErrNotListed)
	}
	wantSigningVersion(t, out, "es", 4)
	f.wantState("es", state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4})
}

// Even without Redis, no new version is needed if the version being revoked is already
// retired, or if the Above option allows version 3 to sign.
func TestRevokeWithoutRedisDoesNotRotate(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		retired     bool
		options     keyadmin.RevokeOptions
		want        state
		wantSigning int
	}{
		"retired version": {
			retired: true, options: keyadmin.RevokeOptions{Version: 1},
			want: state{Latest: 3, MinDec: 2, MinEnc: 2, Avail: 2}, wantSigning: 2,
		},
		"with Above": {
			options: keyadmin.RevokeOptions{Version: 2, Rotate: true, Above: 2},
			want:    state{Latest: 3, MinDec: 3, MinEnc: 3, Avail: 3}, wantSigning: 3,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newThreeVersionFixture(t)
			if c.retired {
				f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
			}
			f.redis.Fail(errDown)

			p, out, err := f.revoke(c.options)
			if !errors.Is(err, keyadmin.ErrNotListed) {
				t.Errorf("got %v, want %v", err, keyadmin.ErrNotListed)
			}
			wantSigningVersion(t, out, "es", c.wantSigning)
			f.wantState("es", c.want)
			if notes := fmt.Sprint(p.Notes); strings.Contains(notes, "a new signing version will be created") {
				t.Errorf("got a note about a new version: %s", notes)
			}
		})
	}
}

// If Redis recovers during the revocation, the kid must still be added to the revocation
// list.
func TestRevokeRetriesRevocationList(t *testing.T) {
	t.Parallel()
	f := newThreeVersionFixture(t)
	f.redis.Fail(errDown)
	f.cfg.OnWrite = func(keyadmin.Step) { f.redis.Fail(nil) }
	kids := []string{f.kid("es", 1), f.kid("es", 2), f.kid("es", 3)}
	_, out, err := f.revoke(keyadmin.RevokeOptions{Version: 2})
	if err != nil {
		t.Fatal(err)
	}
	wantNoneMissing(t, out)
	f.wantRevokedKIDs(kids...)
}

func TestRevokeRestoredBackup(t *testing.T) {
	t.Parallel()
	f := newThreeVersionFixture(t)
	backup := f.vault.Backup("es")
	kid := f.kid("es", 2)
	if _, _, err := f.revoke(keyadmin.RevokeOptions{Version: 2}); err != nil {
		t.Fatal(err)
	}
	f.vault.Restore("es", backup)
	listing := f.list()
	if listing.Revoked[0].ListedBy != "es" {
		t.Errorf("got %+v, want the restored key listed by ring es", listing.Revoked)
	}
	if _, _, err := f.revoke(keyadmin.RevokeOptions{KIDs: []string{kid}}); err != nil {
		t.Fatal(err)
	}
	f.wantState("es", state{Latest: 3, MinDec: 3, MinEnc: 3, Avail: 3})
}

func TestRevokeSymmetric(t *testing.T) {
	t.Parallel()
	hs := ringConfig("hs", signer.HS256)

	for name, c := range map[string]struct {
		prepare  func(f *fixture, kid string)
		kidKnown bool
	}{
		"kid derived by Vault": {
			prepare:  func(*fixture, string) {},
			kidKnown: true,
		},
		"version deactivated, kid recorded in Redis": {
			prepare: func(f *fixture, kid string) {
				f.setMinimums("hs", minimums{MinDec: 1, MinEnc: 2})
				f.redis.KIDs.Set("hs", 1, kid)
			},
			kidKnown: true,
		},
		"derivation denied, kid recorded in Redis": {
			prepare: func(f *fixture, kid string) {
				f.deny("transit/hmac/hs")
				f.redis.KIDs.Set("hs", 1, kid)
			},
			kidKnown: true,
		},
		"derivation denied, kid not recorded": {
			prepare: func(f *fixture, _ string) {
				f.deny("transit/hmac/hs")
				f.redis.KIDs.Clear()
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, hs)
			f.vault.Rotate("hs")
			kid := f.firstHMACKID()
			c.prepare(f, kid)

			p, out, err := f.revoke(keyadmin.RevokeOptions{Version: 1})
			if err != nil {
				t.Fatal(err)
			}

			wantSigningVersion(t, out, "hs", 2)
			f.wantState("hs", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
			if c.kidKnown {
				f.wantRevokedKIDs(kid)
				return
			}

			const wantNote = "the kid of version 1 is unknown, so it cannot be added to the revocation list"
			if notes := fmt.Sprint(p.Notes); !strings.Contains(notes, wantNote) {
				t.Errorf("the notes do not contain %q: %s", wantNote, notes)
			}
		})
	}
}

func (f *fixture) deny(path string) {
	f.cfg.Vault = &failingVault{ReadWriter: f.vault, suffix: path, err: vaultapi.ErrPermissionDenied}
}

func TestRevokeSeveralRings(t *testing.T) {
	t.Parallel()
	newTwoRingFixture := func(t *testing.T) *fixture {
		t.Helper()
		return newFixture(t, ringConfig("a", signer.ES256), ringConfig("b", signer.EdDSA))
	}

	// The kid belongs to ring "b", so ring "a" is left unchanged.
	f := newTwoRingFixture(t)
	if _, _, err := f.revoke(keyadmin.RevokeOptions{KIDs: []string{f.kid("b", 1)}}); err != nil {
		t.Fatal(err)
	}
	f.wantState("a", state{Latest: 1, MinDec: 1})
	f.wantState("b", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})

	// Revoke all versions of both rings.
	f = newTwoRingFixture(t)
	if _, _, err := f.revoke(keyadmin.RevokeOptions{All: true}); err != nil {
		t.Fatal(err)
	}
	for _, ring := range []string{"a", "b"} {
		f.wantState(ring, state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
	}

	// Ring "a" cannot be read, but ring "b" must still be revoked.
	for _, suspects := range []func(f *fixture) keyadmin.RevokeOptions{
		func(*fixture) keyadmin.RevokeOptions { return keyadmin.RevokeOptions{All: true} },
		func(f *fixture) keyadmin.RevokeOptions { return keyadmin.RevokeOptions{KIDs: []string{f.kid("b", 1)}} },
	} {
		f = newTwoRingFixture(t)
		f.vault.DeleteKey("a")
		kid := f.kid("b", 1)
		if _, _, err := f.revoke(suspects(f)); err == nil || !strings.Contains(err.Error(), `ring "a"`) {
			t.Fatal(err)
		}
		f.wantState("b", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
		f.wantRevokedKIDs(kid)
	}
}

// While Vault is sealed, a kid can still be added to the revocation list. Revoking by
// version number fails, because the version's kid has to be read from Vault.
func TestRevokeWithVaultSealed(t *testing.T) {
	t.Parallel()
	f := newThreeVersionFixture(t)
	f.vault.Seal(true)
	if _, _, err := f.revoke(keyadmin.RevokeOptions{KIDs: []string{unknownKID}}); !errors.Is(err, vaultapi.ErrSealed) {
		t.Fatal(err)
	}
	f.wantRevokedKIDs(unknownKID)
	if _, err := f.operator().PlanRevoke(t.Context(), keyadmin.RevokeOptions{Version: 2}); !errors.Is(err, vaultapi.ErrSealed) {
		t.Fatal(err)
	}
}

func TestRevokeRejectsInvalidOptions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringConfig("a", signer.ES256), ringConfig("b", signer.EdDSA))
	for _, s := range []keyadmin.RevokeOptions{
		{},
		{Ring: "a"},
		{Version: 1}, // ambiguous ring
		{Ring: "a", Version: 2},
		{Ring: "c", Version: 1},
		{Ring: "a", Version: -1},
		{KIDs: []string{unknownKID}, Ring: "a"}, // KIDs and Ring are mutually exclusive
		{KIDs: []string{unknownKID}, Version: 1},
		{KIDs: []string{unknownKID}, All: true},
		{KIDs: []string{"k"}}, // too short
		{KIDs: []string{unknownKID + "A"}},
		{All: true, Version: 1}, // ambiguous ring
		{All: true, Ring: "c"},
	} {
		if p, err := f.operator().PlanRevoke(t.Context(), s); !errors.Is(err, keyadmin.ErrInvalidArgument) {
			t.Errorf("%+v: got %+v, %v; want ErrInvalidArgument", s, p, err)
		}
	}
}

func TestRevokeRejectsInvalidAbove(t *testing.T) {
	t.Parallel()
	f := newThreeVersionFixture(t)
	for name, s := range map[string]keyadmin.RevokeOptions{
		"without Rotate":                 {Version: 2, Above: 3},
		"higher than the latest version": {Version: 2, Rotate: true, Above: 4},
		"without a ring":                 {All: true, Rotate: true, Above: 3},
	} {
		if _, err := f.operator().PlanRevoke(t.Context(), s); !errors.Is(err, keyadmin.ErrInvalidArgument) {
			t.Errorf("setting Above %s: got %v, want %v", name, err, keyadmin.ErrInvalidArgument)
		}
	}
}

// Cancellation must not be reported as a timeout.
func TestRevokeCanceled(t *testing.T) {
	t.Parallel()
	f := newThreeVersionFixture(t)
	p, err := f.operator().PlanRevoke(t.Context(), keyadmin.RevokeOptions{Version: 2})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := f.operator().Revoke(ctx, p); !errors.Is(err, context.Canceled) || errors.Is(err, keyadmin.ErrTimeout) {
		t.Error(err)
	}
}

func TestRevokeRetired(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		recorded bool
		options  func(kid string) keyadmin.RevokeOptions
	}{
		"by number": {
			recorded: true,
			options:  func(string) keyadmin.RevokeOptions { return keyadmin.RevokeOptions{Version: 1} },
		},
		"by kid": {
			recorded: true,
			options:  func(kid string) keyadmin.RevokeOptions { return keyadmin.RevokeOptions{KIDs: []string{kid}} },
		},
		"by number, kid not recorded": {
			options: func(string) keyadmin.RevokeOptions { return keyadmin.RevokeOptions{Version: 1} },
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newThreeVersionFixture(t)
			kid := ""
			var revoked []string
			if c.recorded {
				kid = f.kid("es", 1)
				revoked = []string{kid}
				f.redis.KIDs.Set("es", 1, kid)
			}
			f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
			if v := findVersion(t, f.list(), "es", 1); v.State != lifecycle.Retired || v.KID != kid {
				t.Errorf("want version 1 retired with kid %q, got %+v", kid, v)
			}

			p, _, err := f.revoke(c.options(kid))
			if err != nil {
				t.Fatal(err)
			}
			notedAsUnknown := strings.Contains(fmt.Sprint(p.Notes), "the kid of version 1 is unknown")
			if notedAsUnknown == c.recorded {
				t.Errorf("kid recorded: %v, but the notes are %q", c.recorded, p.Notes)
			}
			f.wantState("es", state{Latest: 3, MinDec: 2, MinEnc: 2, Avail: 2})
			f.wantRevokedKIDs(revoked...)
		})
	}
}

// If Vault's key no longer matches the kid recorded in Redis, the record must not be
// overwritten, so that replicas can also detect the change.
func TestReplacedKeyKeepsRecord(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringConfig("hs", signer.HS256))
	f.redis.KIDs.Set("hs", 1, unknownKID)
	listing := f.list()
	if v := findVersion(t, listing, "hs", 1); v.KID != f.firstHMACKID() {
		t.Errorf("got kid %q, want %q", v.KID, f.firstHMACKID())
	}
	if recorded := f.redis.KIDs.Get("hs")[1]; recorded != unknownKID {
		t.Errorf("the record in Redis changed to %q", recorded)
	}
	if !strings.Contains(fmt.Sprint(listing.Notes), "its key was replaced") {
		t.Errorf("got notes %q, want a note about the replaced key", listing.Notes)
	}
}

// Several kids are revoked while Redis is unavailable. Once Redis recovers, rerunning with
// the options in Outcome.Remaining must add the kids to the revocation list without writing
// to Vault again.
func TestRevokeSeveralKIDs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringConfig("a", signer.ES256), ringConfig("b", signer.ES256))
	kids := []string{f.kid("a", 1), f.kid("b", 1), unknownKID}
	f.redis.Fail(errors.New("LOADING"))
	_, out, err := f.revoke(keyadmin.RevokeOptions{KIDs: kids})
	if !errors.Is(err, keyadmin.ErrNotListed) {
		t.Fatalf("without Redis: got %v, want ErrNotListed", err)
	}
	f.wantState("a", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
	f.wantState("b", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})

	f.redis.Fail(nil)
	for _, s := range out.Remaining {
		if _, _, err := f.revoke(s); err != nil {
			t.Fatalf("%+v: %v", s, err)
		}
	}
	f.wantRevokedKIDs(kids...)
	f.wantState("a", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
}

func (f *fixture) wantRevokedAt(kid string, want time.Time) {
	f.t.Helper()
	list, err := f.redis.Revoked.List(f.t.Context())
	if err != nil {
		f.t.Fatal(err)
	}
	// Vault's clock is known only to the second, and Revoke pauses between its steps.
	if got := list[kid].At; got.Sub(want).Abs() > 10*time.Second {
		f.t.Errorf("kid %s: got revocation time %v, want %v", kid, got, want)
	}
}

// planAndHesitate plans a revocation, and returns a function that confirms it ten minutes later.
func (f *fixture) planAndHesitate(opts keyadmin.RevokeOptions) (confirm func()) {
	f.t.Helper()
	o := f.operator()
	p, err := o.PlanRevoke(f.t.Context(), opts)
	if err != nil {
		f.t.Fatal(err)
	}
	return func() {
		f.t.Helper()
		f.advance(10 * time.Minute)
		if _, err := o.Revoke(f.t.Context(), p); err != nil {
			f.t.Fatal(err)
		}
	}
}

func TestRevocationIsDatedAtItsWrite(t *testing.T) {
	t.Parallel()
	for name, vaultAhead := range map[string]time.Duration{"same clocks": 0, "operator's clock is behind": time.Hour, "operator's clock is ahead": -time.Minute} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			if _, err := f.vault.Write(t.Context(), "transit/keys/es/rotate", map[string]string{}, nil); err != nil {
				t.Fatal(err)
			}
			f.advance(time.Hour)
			f.vault.Skew(vaultAhead)
			older, suspect := f.kid("es", 1), f.kid("es", 2)
			f.planAndHesitate(keyadmin.RevokeOptions{KIDs: []string{suspect, unknownKID}})()
			for _, kid := range []string{older, suspect, unknownKID} {
				f.wantRevokedAt(kid, f.now.Add(vaultAhead))
			}
		})
	}
}

func TestRepeatedRevocationKeepsItsDate(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	opts := keyadmin.RevokeOptions{KIDs: []string{unknownKID}}
	first, second := f.planAndHesitate(opts), f.planAndHesitate(opts)
	first()
	want := f.now
	second()
	f.planAndHesitate(opts)()
	f.wantRevokedAt(unknownKID, want)
}
