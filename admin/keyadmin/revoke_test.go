package keyadmin_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/admin/keyadmin"
	"signet/internal/redisstate"
	"signet/signer"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// foreign is a well-formed kid that no ring has.
const foreign = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"

func (f *fixture) revoke(s keyadmin.Suspects) (*keyadmin.RevocationPlan, *keyadmin.Outcome, error) {
	f.t.Helper()
	o := f.operator()
	p, err := o.PlanRevoke(f.t.Context(), s)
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
		suspects func(f *fixture) keyadmin.Suspects
		want     state
		signs    int   // the version that signs afterwards; 0 = the revocation changes no ring
		revoked  []int // the versions whose kids are on the revoked list afterwards; empty = only the kid in suspects is
		dying    []int
		writes   int
	}{
		"the retiring version: the active one still signs": {
			suspects: func(*fixture) keyadmin.Suspects { return keyadmin.Suspects{Version: 1} },
			want:     state{Latest: 3, MinDec: 2, MinEnc: 2, Avail: 2}, signs: 2, revoked: []int{1}, dying: []int{1}, writes: 2,
		},
		"the retiring version, while min_encryption_version is higher and must stay": {
			suspects: func(f *fixture) keyadmin.Suspects {
				f.setMinimums("es", minimums{MinDec: 1, MinEnc: 3})
				return keyadmin.Suspects{Version: 1}
			},
			want: state{Latest: 3, MinDec: 2, MinEnc: 3, Avail: 2}, signs: 3, revoked: []int{1}, dying: []int{1}, writes: 2,
		},
		"the active version: the published one signs at once": {
			suspects: func(*fixture) keyadmin.Suspects { return keyadmin.Suspects{Ring: "es", Version: 2} },
			want:     state{Latest: 3, MinDec: 3, MinEnc: 3, Avail: 3}, signs: 3, revoked: []int{2}, dying: []int{1, 2}, writes: 2,
		},
		"the active version by its kid": {
			suspects: func(f *fixture) keyadmin.Suspects { return keyadmin.Suspects{KIDs: []string{f.kid("es", 2)}} },
			want:     state{Latest: 3, MinDec: 3, MinEnc: 3, Avail: 3}, signs: 3, revoked: []int{2}, dying: []int{1, 2}, writes: 2,
		},
		"the active version, and a new one is demanded": {
			suspects: func(*fixture) keyadmin.Suspects { return keyadmin.Suspects{Version: 2, Rotate: true} },
			want:     state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4}, signs: 4, revoked: []int{2}, dying: []int{1, 2, 3}, writes: 3,
		},
		"the published version: a new one is needed": {
			suspects: func(*fixture) keyadmin.Suspects { return keyadmin.Suspects{Version: 3} },
			want:     state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4}, signs: 4, revoked: []int{3}, dying: []int{1, 2, 3}, writes: 3,
		},
		"all versions": {
			suspects: func(*fixture) keyadmin.Suspects { return keyadmin.Suspects{All: true} },
			want:     state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4}, signs: 4, revoked: []int{1, 2, 3}, dying: []int{1, 2, 3}, writes: 3,
		},
		"all versions up to the active one": {
			suspects: func(*fixture) keyadmin.Suspects { return keyadmin.Suspects{All: true, Ring: "es", Version: 2} },
			want:     state{Latest: 3, MinDec: 3, MinEnc: 3, Avail: 3}, signs: 3, revoked: []int{1, 2}, dying: []int{1, 2}, writes: 2,
		},
		"a kid that no ring has": {
			suspects: func(*fixture) keyadmin.Suspects { return keyadmin.Suspects{KIDs: []string{foreign}} },
			want:     state{Latest: 3, MinDec: 1, MinEnc: 0}, revoked: []int{},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := threeVersions(t)
			s := c.suspects(f)
			var kids []string
			for _, v := range c.revoked {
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
			wantSigns(t, out, "es", c.signs)
			wantDying(t, p, c.dying)
			if !slices.Equal(p.AllKIDs, kids) {
				t.Errorf("kids for the configuration: %q, want %q", p.AllKIDs, kids)
			}

			var planned []keyadmin.Step
			for _, r := range p.Rings {
				planned = append(planned, r.Steps...)
				if r.Next != c.signs {
					t.Errorf("planned that %d signs, want %d", r.Next, c.signs)
				}
			}
			isOnList := func(s keyadmin.Step) bool { return s.Path == "revoked list" }
			written := slices.DeleteFunc(slices.Clone(f.steps), isOnList)
			if len(written) != c.writes {
				t.Errorf("wrote %v to Vault, want %d writes", written, c.writes)
			}
			if fmt.Sprint(written) != fmt.Sprint(planned) {
				t.Errorf("wrote %v to Vault, but planned %v", written, planned)
			}
			for _, v := range c.dying {
				if !strings.Contains(f.log.String(), "public_key") || !strings.Contains(f.log.String(), fmt.Sprintf("version=%d ", v)) {
					t.Errorf("the public key of version %d is not in the log:\n%s", v, f.log)
				}
			}

			// The second run. With the same --all, it would revoke the version that the first run has added.
			// With the same --rotate, it could add another version. So `signet keys revoke` prints a
			// different command for it: --rotate gets --above, and --all gets --version with the latest
			// version from before the first run.
			if s.Rotate {
				s.Above = p.Rings[0].Above
			}
			if s.All && s.Version == 0 {
				s = keyadmin.Suspects{All: true, Ring: "es", Version: f.state("es").Latest - 1} // the first run added one version
			}
			firstRun := f.steps
			if _, _, err := f.revoke(s); err != nil || len(f.steps) > 0 {
				t.Errorf("a second run writes %v after %v, error %v", f.steps, firstRun, err)
			}
			f.wantState("es", c.want)
		})
	}
}

func wantSigns(t *testing.T, out *keyadmin.Outcome, ring string, version int) {
	t.Helper()
	if out.SigningVersions[ring] != version {
		t.Errorf("version %d of ring %s signs, want %d", out.SigningVersions[ring], ring, version)
	}
}

func wantDying(t *testing.T, p *keyadmin.RevocationPlan, want []int) {
	t.Helper()
	var got []int
	for _, r := range p.Rings {
		for _, v := range r.Affected {
			got = append(got, v.Version)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the plan says that %v die, want %v", got, want)
	}
}

// threeVersions returns a fixture whose ring has version 1, retiring, version 2, active, and
// version 3, published.
func threeVersions(t *testing.T) *fixture {
	t.Helper()
	f := newFixture(t)
	f.vault.Rotate("es")
	f.advance(time.Hour)
	f.vault.Rotate("es")
	f.advance(time.Minute)
	return f
}

func TestRevokeNeverPromotesARevokedVersion(t *testing.T) {
	t.Parallel()
	for name, revokeKID := range map[string]func(f *fixture, kid string){
		"in Redis":             func(f *fixture, kid string) { f.redis.revoked[kid] = redisstate.Revocation{} },
		"in the configuration": func(f *fixture, kid string) { f.cfg.RevokedKIDs = []string{kid} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := threeVersions(t)
			revokeKID(f, f.kid("es", 3))
			_, out, err := f.revoke(keyadmin.Suspects{Version: 1})
			if err != nil {
				t.Fatal(err)
			}
			wantSigns(t, out, "es", 4)
			f.wantState("es", state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4})
		})
	}
}

func TestRevokeInterrupted(t *testing.T) {
	t.Parallel()
	for _, s := range []keyadmin.Suspects{{Version: 2}, {Version: 2, Rotate: true}, {Version: 3}, {All: true, Ring: "es", Version: 3}} {
		for _, answerLost := range []bool{false, true} {
			t.Run(fmt.Sprintf("%+v answerLost=%v", s, answerLost), func(t *testing.T) {
				t.Parallel()
				uninterrupted := threeVersions(t)
				if _, _, err := uninterrupted.revoke(s); err != nil {
					t.Fatal(err)
				}
				n := 1
				for revokeInterrupted(t, s, n, answerLost, uninterrupted.state("es")) {
					n++
				}
				// 5 requests: a revocation writes at least twice, and reads the ring before each write and
				// at the end.
				if interrupted := n - 1; interrupted < 5 {
					t.Errorf("only %d requests were interrupted", interrupted)
				}
			})
		}
	}
}

func (f *fixture) tryRevoke(s keyadmin.Suspects) error {
	p, err := f.operator().PlanRevoke(f.t.Context(), s)
	if err != nil {
		return err
	}
	_, err = f.operator().Revoke(f.t.Context(), p)
	return err
}

// revokeInterrupted reports false if the revocation has fewer than n requests, so that it was not
// interrupted.
func revokeInterrupted(t *testing.T, s keyadmin.Suspects, n int, answerLost bool, want state) bool {
	t.Helper()
	f := threeVersions(t)
	kid := f.kid("es", s.Version)
	conn := f.failRequest(n, answerLost, vaultapi.ErrPermissionDenied)
	f.cfg.Vault = conn
	_ = f.tryRevoke(s) // some requests may fail without harm
	if conn.Count < n {
		return false
	}

	f.cfg.Vault = f.vault
	again := s
	if s.Rotate {
		again.Above = 3 // the latest version before the first run; without it the second run would add another version
	}
	if n%2 == 0 && !s.All {
		// For even n, the second run names the version by its kid. The first run may have got so far that
		// Vault does not list this kid any more.
		again = keyadmin.Suspects{KIDs: []string{kid}, Rotate: s.Rotate, Above: again.Above}
	}
	if _, _, err := f.revoke(again); err != nil {
		t.Fatal(err)
	}
	f.wantState("es", want)
	if _, ok := f.redis.revoked[kid]; !ok {
		t.Errorf("interrupted at request %d: the kid is not on the revoked list after the second run", n)
	}
	return true
}

// TestRevokeGoesOnByItself: if a request fails with an error after which it may succeed, the same run must
// finish the revocation. Its outcome must have all versions that Vault does not list any more, even if the
// answer to the write that hid them was lost.
func TestRevokeGoesOnByItself(t *testing.T) {
	t.Parallel()
	for _, failure := range []error{vaultapi.ErrUnavailable, vaultapi.ErrSealed, vaultapi.ErrBadRequest} {
		for _, answerLost := range []bool{false, true} {
			for n := 1; ; n++ {
				f := threeVersions(t)
				p, err := f.operator().PlanRevoke(t.Context(), keyadmin.Suspects{Version: 3})
				if err != nil {
					t.Fatal(err)
				}
				conn := f.failRequest(n, answerLost, failure)
				f.cfg.Vault = conn
				out, err := f.operator().Revoke(t.Context(), p)
				if err != nil {
					t.Fatalf("request %d: %v", n, err)
				}
				f.wantState("es", state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4})
				wantOutcomeGone(t, out, 1, 2, 3)
				if conn.Count < n { // the revocation has fewer than n requests: all have been tried
					break
				}
			}
		}
	}
}

func wantOutcomeGone(t *testing.T, out *keyadmin.Outcome, versions ...int) {
	t.Helper()
	var got []int
	for _, v := range out.Removed["es"] {
		got = append(got, v.Version)
	}
	if !slices.Equal(got, versions) {
		t.Errorf("the outcome says that versions %v are gone, want %v", got, versions)
	}
}

// n goes up to 8, because a revocation that nobody disturbs has fewer requests.
func TestRevokeAmongOthers(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(f *fixture){
		"somebody rotates": func(f *fixture) { f.vault.Rotate("es") },
		"a keeper raises min_encryption_version": func(f *fixture) {
			if s := f.state("es"); s.MinEnc < s.Latest {
				f.setMinimums("es", minimums{MinDec: s.MinDec, MinEnc: s.Latest})
			}
		},
		"another operator does the same revocation": func(f *fixture) {
			if _, _, err := f.revoke(keyadmin.Suspects{Version: 2}); err != nil {
				f.t.Error(err)
			}
		},
		"somebody lowers min_encryption_version": func(f *fixture) {
			if s := f.state("es"); s.MinEnc > s.MinDec {
				f.setMinimums("es", minimums{MinDec: s.MinDec, MinEnc: s.MinDec})
			}
		},
		"somebody lowers both minimums": func(f *fixture) {
			if s := f.state("es"); s.Avail <= 1 { // Vault refuses minimums below min_available_version
				f.setMinimums("es", minimums{MinDec: 1, MinEnc: 1})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for n := 1; n <= 8; n++ {
				f := threeVersions(t)
				kid := f.kid("es", 2)
				requests := 0
				f.vault.Hook(func(context.Context, string, string) {
					requests++
					if requests == n {
						f.vault.Hook(nil)
						change(f)
					}
				})
				_, out, err := f.revoke(keyadmin.Suspects{Version: 2})
				if err != nil {
					t.Fatalf("before request %d: %v", n, err)
				}
				if s := f.state("es"); s.Avail < 3 {
					t.Errorf("a change before request %d: version 2 is not deleted: %+v", n, s)
				}
				if signs := out.SigningVersions["es"]; signs < 3 {
					t.Errorf("a change before request %d: version %d signs, want 3 or newer", n, signs)
				}
				f.wantRevokedKIDs(kid)
			}
		})
	}
}

// TestRevokeDoesNotHold: Vault refuses every trim, as it does if somebody lowers the minimums before each
// trim.
func TestRevokeDoesNotHold(t *testing.T) {
	t.Parallel()
	f := threeVersions(t)
	f.cfg.Timeout = 50 * time.Millisecond // of real time
	f.cfg.Vault = &refusingVault{ReadWriter: f.vault, suffix: "transit/keys/es/trim", err: vaultapi.ErrBadRequest}
	_, _, err := f.revoke(keyadmin.Suspects{Version: 2})
	if !errors.Is(err, keyadmin.ErrTimeout) {
		t.Fatalf("%v, want %v", err, keyadmin.ErrTimeout)
	}
	for _, want := range []string{"min_available_version 0", `ring "es"`} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error does not say %q: %v", want, err)
		}
	}
}

// TestRevokeAddsNoUnusableVersion: after a rotation to another type, Vault would add a version of that type
// again, which cannot sign. So nothing may be done to the ring.
func TestRevokeAddsNoUnusableVersion(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.RotateTo("es", "rsa-2048")
	_, _, err := f.revoke(keyadmin.Suspects{Version: 1})
	if err == nil || !strings.Contains(err.Error(), "version 2") || !strings.Contains(err.Error(), "rotate the key to its type of before") {
		t.Errorf("got %v, want an error about version 2", err)
	}
	f.wantState("es", state{Latest: 2, MinDec: 1})
	f.wantRevokedKIDs()
}

type refusingVault struct {
	transit.ReadWriter
	suffix string
	err    error
}

func (v *refusingVault) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	if strings.HasSuffix(path, v.suffix) {
		return vaultapi.Meta{}, v.err
	}
	return v.ReadWriter.Write(ctx, path, in, out)
}

func wantNoneMissing(t *testing.T, out *keyadmin.Outcome) {
	t.Helper()
	if len(out.Missing) > 0 {
		t.Errorf("the kids %q are not on the revoked list", out.Missing)
	}
}

// TestRevokeWithoutRedis: version 3 could be on the revoked list, which cannot be read, so a new version must
// sign.
func TestRevokeWithoutRedis(t *testing.T) {
	t.Parallel()
	f := threeVersions(t)
	kid := f.kid("es", 2)
	f.redis.err = errDown
	_, out, err := f.revoke(keyadmin.Suspects{Version: 2})
	if !errors.Is(err, keyadmin.ErrNotListed) {
		t.Fatalf("error %v, want %v", err, keyadmin.ErrNotListed)
	}
	if !slices.Equal(out.Missing, []string{kid}) {
		t.Errorf("the kids %q are not on the revoked list, want only %s", out.Missing, kid)
	}
	f.wantState("es", state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4})

	f.redis.err = nil
	_, out, err = f.revoke(keyadmin.Suspects{KIDs: []string{kid}})
	if err != nil {
		t.Fatal(err)
	}
	wantNoneMissing(t, out)
	f.wantRevokedKIDs(kid)
	f.wantState("es", state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4})
}

// TestRevokeWhenRedisFailsAfterThePlan: version 3, which was on the revoked list when the plan was made, must
// not sign.
func TestRevokeWhenRedisFailsAfterThePlan(t *testing.T) {
	t.Parallel()
	f := threeVersions(t)
	f.redis.revoked[f.kid("es", 3)] = redisstate.Revocation{}
	p, err := f.operator().PlanRevoke(t.Context(), keyadmin.Suspects{Version: 2})
	if err != nil {
		t.Fatal(err)
	}
	f.redis.err = errDown
	out, err := f.operator().Revoke(t.Context(), p)
	if !errors.Is(err, keyadmin.ErrNotListed) {
		t.Errorf("error %v, want %v", err, keyadmin.ErrNotListed)
	}
	wantSigns(t, out, "es", 4)
	f.wantState("es", state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4})
}

// In the first case the suspect version is retired, so the version that signs stays. In the second case the
// operator says with Above that version 3 is new enough.
func TestRevokeWithoutRedisAddsNoVersion(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		retired  bool
		suspects keyadmin.Suspects
		want     state
		signs    int
	}{
		"a retired version": {
			retired: true, suspects: keyadmin.Suspects{Version: 1},
			want: state{Latest: 3, MinDec: 2, MinEnc: 2, Avail: 2}, signs: 2,
		},
		"with Above": {
			suspects: keyadmin.Suspects{Version: 2, Rotate: true, Above: 2},
			want:     state{Latest: 3, MinDec: 3, MinEnc: 3, Avail: 3}, signs: 3,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := threeVersions(t)
			if c.retired {
				f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
			}
			f.redis.err = errDown
			p, out, err := f.revoke(c.suspects)
			if !errors.Is(err, keyadmin.ErrNotListed) {
				t.Errorf("error %v, want %v", err, keyadmin.ErrNotListed)
			}
			wantSigns(t, out, "es", c.signs)
			f.wantState("es", c.want)
			if notes := strings.Join(p.Notes, "\n"); strings.Contains(notes, "a new version signs next") {
				t.Errorf("a note says that a new version signs: %s", notes)
			}
		})
	}
}

// TestRevokeListsAtLast: if Redis answers again after the first write to Vault, the kid must get on the
// revoked list in the same run.
func TestRevokeListsAtLast(t *testing.T) {
	t.Parallel()
	f := threeVersions(t)
	f.redis.err = errDown
	f.cfg.OnWrite = func(keyadmin.Step) { f.redis.err = nil }
	kid := f.kid("es", 2)
	_, out, err := f.revoke(keyadmin.Suspects{Version: 2})
	if err != nil {
		t.Fatal(err)
	}
	wantNoneMissing(t, out)
	f.wantRevokedKIDs(kid)
}

func TestRevokeARestoredBackup(t *testing.T) {
	t.Parallel()
	f := threeVersions(t)
	backup := f.vault.Backup("es")
	kid := f.kid("es", 2)
	if _, _, err := f.revoke(keyadmin.Suspects{Version: 2}); err != nil {
		t.Fatal(err)
	}
	f.vault.Restore("es", backup)
	listing := f.list()
	if listing.Revoked[0].ListedBy != "es" {
		t.Errorf("the list does not say that Vault has it again: %+v", listing.Revoked)
	}
	if _, _, err := f.revoke(keyadmin.Suspects{KIDs: []string{kid}}); err != nil {
		t.Fatal(err)
	}
	f.wantState("es", state{Latest: 3, MinDec: 3, MinEnc: 3, Avail: 3})
}

func TestRevokeSymmetric(t *testing.T) {
	t.Parallel()
	hs := ringOf("hs", signer.HS256)
	for name, c := range map[string]struct {
		prepare func(f *fixture, kid string)
		known   bool
	}{
		"Vault computes the kid": {
			prepare: func(*fixture, string) {},
			known:   true,
		},
		"Vault computes no kid below min_encryption_version, and Redis has it": {
			prepare: func(f *fixture, kid string) {
				f.setMinimums("hs", minimums{MinDec: 1, MinEnc: 2})
				f.redis.kids["hs"][1] = kid
			},
			known: true,
		},
		"the token may not compute kids, and Redis has it": {
			prepare: func(f *fixture, kid string) {
				f.refuse("transit/hmac/hs")
				f.redis.kids["hs"][1] = kid
			},
			known: true,
		},
		"the token may not compute kids, and Redis does not have it": {
			prepare: func(f *fixture, _ string) {
				f.refuse("transit/hmac/hs")
				clear(f.redis.kids["hs"])
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, hs)
			f.vault.Rotate("hs")
			kid := f.firstHMACKID()
			c.prepare(f, kid)
			p, out, err := f.revoke(keyadmin.Suspects{Version: 1})
			if err != nil {
				t.Fatal(err)
			}
			wantSigns(t, out, "hs", 2)
			f.wantState("hs", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
			if c.known {
				f.wantRevokedKIDs(kid)
				return
			}
			const unknown = "the kid of version 1 is not known, so it cannot go on the revoked list"
			if notes := strings.Join(p.Notes, "\n"); !strings.Contains(notes, unknown) {
				t.Errorf("no note says %q: %s", unknown, notes)
			}
		})
	}
}

func (f *fixture) refuse(path string) {
	f.cfg.Vault = &refusingVault{ReadWriter: f.vault, suffix: path, err: vaultapi.ErrPermissionDenied}
}

func TestRevokeSeveralRings(t *testing.T) {
	t.Parallel()
	twoRings := func(t *testing.T) *fixture {
		t.Helper()
		return newFixture(t, ringOf("a", signer.ES256), ringOf("b", signer.EdDSA))
	}

	// Only ring b has the kid.
	f := twoRings(t)
	if _, _, err := f.revoke(keyadmin.Suspects{KIDs: []string{f.kid("b", 1)}}); err != nil {
		t.Fatal(err)
	}
	f.wantState("a", state{Latest: 1, MinDec: 1})
	f.wantState("b", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})

	// Both rings have versions.
	f = twoRings(t)
	if _, _, err := f.revoke(keyadmin.Suspects{All: true}); err != nil {
		t.Fatal(err)
	}
	for _, ring := range []string{"a", "b"} {
		f.wantState(ring, state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
	}

	// Ring a cannot be read.
	for _, suspects := range []func(f *fixture) keyadmin.Suspects{
		func(*fixture) keyadmin.Suspects { return keyadmin.Suspects{All: true} },
		func(f *fixture) keyadmin.Suspects { return keyadmin.Suspects{KIDs: []string{f.kid("b", 1)}} },
	} {
		f = twoRings(t)
		f.vault.DeleteKey("a")
		kid := f.kid("b", 1)
		if _, _, err := f.revoke(suspects(f)); err == nil || !strings.Contains(err.Error(), `ring "a"`) {
			t.Fatal(err)
		}
		f.wantState("b", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
		f.wantRevokedKIDs(kid)
	}
}

// While Vault is sealed, a version cannot be revoked by its number, because only Vault knows its kid.
func TestRevokeWithVaultAway(t *testing.T) {
	t.Parallel()
	f := threeVersions(t)
	f.vault.Seal(true)
	if _, _, err := f.revoke(keyadmin.Suspects{KIDs: []string{foreign}}); !errors.Is(err, vaultapi.ErrSealed) {
		t.Fatal(err)
	}
	f.wantRevokedKIDs(foreign)
	if _, err := f.operator().PlanRevoke(t.Context(), keyadmin.Suspects{Version: 2}); !errors.Is(err, vaultapi.ErrSealed) {
		t.Fatal(err)
	}
}

func TestRevokeRefusesWhatCannotBeMeant(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringOf("a", signer.ES256), ringOf("b", signer.EdDSA))
	for _, s := range []keyadmin.Suspects{
		{},
		{Ring: "a"},
		{Version: 1}, // of which ring?
		{Ring: "a", Version: 2},
		{Ring: "c", Version: 1},
		{Ring: "a", Version: -1},
		{KIDs: []string{foreign}, Ring: "a"}, // a kid names a key without a ring
		{KIDs: []string{foreign}, Version: 1},
		{KIDs: []string{foreign}, All: true},
		{KIDs: []string{"k"}}, // too short
		{KIDs: []string{foreign + "A"}},
		{All: true, Version: 1}, // of which ring?
		{All: true, Ring: "c"},
	} {
		if p, err := f.operator().PlanRevoke(t.Context(), s); !errors.Is(err, keyadmin.ErrInvalidArgument) {
			t.Errorf("%+v: %+v, %v", s, p, err)
		}
	}
}

func TestWrongAbove(t *testing.T) {
	t.Parallel()
	f := threeVersions(t)
	for name, s := range map[string]keyadmin.Suspects{
		"without Rotate":           {Version: 2, Above: 3},
		"above the latest version": {Version: 2, Rotate: true, Above: 4},
		"without a ring":           {All: true, Rotate: true, Above: 3},
	} {
		if _, err := f.operator().PlanRevoke(t.Context(), s); !errors.Is(err, keyadmin.ErrInvalidArgument) {
			t.Errorf("Above %s: %v, want %v", name, err, keyadmin.ErrInvalidArgument)
		}
	}
}

// TestRevokeCancelled: the error must not say that the time was up.
func TestRevokeCancelled(t *testing.T) {
	t.Parallel()
	f := threeVersions(t)
	p, err := f.operator().PlanRevoke(t.Context(), keyadmin.Suspects{Version: 2})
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
		noted    bool
		suspects func(kid string) keyadmin.Suspects
	}{
		"by number": {
			noted:    true,
			suspects: func(string) keyadmin.Suspects { return keyadmin.Suspects{Version: 1} },
		},
		"by kid": {
			noted:    true,
			suspects: func(kid string) keyadmin.Suspects { return keyadmin.Suspects{KIDs: []string{kid}} },
		},
		"by number, and the kid was not noted": {
			suspects: func(string) keyadmin.Suspects { return keyadmin.Suspects{Version: 1} },
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := threeVersions(t)
			kid := ""
			var revoked []string
			if c.noted {
				kid = f.kid("es", 1)
				revoked = []string{kid}
				f.redis.kids["es"][1] = kid
			}
			f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
			if v := findVersion(t, f.list(), "es", 1); v.State != lifecycle.Retired || v.KID != kid {
				t.Errorf("want version 1 retired, with kid %q; got %+v", kid, v)
			}

			p, _, err := f.revoke(c.suspects(kid))
			if err != nil {
				t.Fatal(err)
			}
			isUnknown := strings.Contains(strings.Join(p.Notes, "\n"), "the kid of version 1 is not known")
			if isUnknown == c.noted {
				t.Errorf("the kid was noted: %v, and the notes are %q", c.noted, p.Notes)
			}
			f.wantState("es", state{Latest: 3, MinDec: 2, MinEnc: 2, Avail: 2})
			f.wantRevokedKIDs(revoked...)
		})
	}
}

// TestNotesOfAReplacedKey: the note in Redis must stay, so that replicas notice the change too.
func TestNotesOfAReplacedKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringOf("hs", signer.HS256))
	f.redis.kids["hs"][1] = foreign
	listing := f.list()
	if v := findVersion(t, listing, "hs", 1); v.KID != f.firstHMACKID() {
		t.Errorf("listed with kid %q, want %q", v.KID, f.firstHMACKID())
	}
	if noted := f.redis.kids["hs"][1]; noted != foreign {
		t.Errorf("the note in Redis was changed to %q", noted)
	}
	if !strings.Contains(strings.Join(listing.Notes, "\n"), "it was replaced") {
		t.Errorf("notes: %q", listing.Notes)
	}
}

// TestRevokeSeveralKIDs: further runs, which revoke what Outcome.Remaining says, must write nothing to Vault.
func TestRevokeSeveralKIDs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringOf("a", signer.ES256), ringOf("b", signer.ES256))
	kids := []string{f.kid("a", 1), f.kid("b", 1), foreign}
	f.redis.err = errors.New("LOADING")
	_, out, err := f.revoke(keyadmin.Suspects{KIDs: kids})
	if !errors.Is(err, keyadmin.ErrNotListed) {
		t.Fatalf("without Redis: %v", err)
	}
	f.wantState("a", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
	f.wantState("b", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})

	f.redis.err = nil
	for _, s := range out.Remaining {
		if _, _, err := f.revoke(s); err != nil {
			t.Fatalf("%+v: %v", s, err)
		}
	}
	f.wantRevokedKIDs(kids...)
	f.wantState("a", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
}
