package keyadmin_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/admin/keyadmin"
	"signet/signer"
	"signet/vaultkeys/vaultapi"
)

func answer(kind error, status int, message string) error {
	return fmt.Errorf("%w: %w", kind, &vaultapi.Error{Op: "write", Status: status, Messages: []string{message}})
}

func (f *fixture) refuseWrites(path string, err error) {
	f.vault.Fail(func(op, requested string) error {
		if op == "write" && requested == path {
			return err
		}
		return nil
	})
}

// TestRevokeSparesTheOnlyKey: if Vault refuses to rotate a ring whose only version is suspect, nothing may be
// done to the ring, for it would give no tokens.
func TestRevokeSparesTheOnlyKey(t *testing.T) {
	t.Parallel()
	for name, refusal := range map[string]error{
		"by policy": answer(vaultapi.ErrPermissionDenied, http.StatusForbidden, "permission denied"),
		"sealed":    answer(vaultapi.ErrSealed, http.StatusServiceUnavailable, "Vault is sealed"),
		"an error":  answer(vaultapi.ErrUnavailable, http.StatusInternalServerError, "internal error"),
		"no path":   answer(vaultapi.ErrNotFound, http.StatusNotFound, "no handler for route"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, ringOf("a", signer.ES256), ringOf("b", signer.ES256))
			kidA, kidB := f.kid("a", 1), f.kid("b", 1)
			f.refuseWrites("transit/keys/a/rotate", refusal)
			var elsewhere []string
			f.cfg.RevokeAtOtherSites = func(_ context.Context, kids []string) error {
				elsewhere = kids
				return nil
			}

			_, out, err := f.revoke(keyadmin.Suspects{All: true})
			if !errors.Is(err, refusal) || !strings.Contains(err.Error(), `ring "a": nothing was done to it, and its key still signs`) {
				t.Errorf("the error does not say what Vault has refused: %v", err)
			}
			f.wantState("a", state{Latest: 1, MinDec: 1})
			f.wantState("b", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
			f.wantRevokedKIDs(kidB)
			if !slices.Equal(elsewhere, []string{kidB}) {
				t.Errorf("barred at other sites: %q, want %q", elsewhere, kidB)
			}
			if len(out.Skipped) != 1 || out.Skipped[0].Ring != "a" || !out.Skipped[0].Force {
				t.Fatalf("spared: %+v, want ring a with Force", out.Skipped)
			}

			patience := f.cfg.Timeout
			f.cfg.Timeout = 20 * time.Millisecond // of real time, for Vault goes on refusing
			if _, _, err := f.revoke(out.Skipped[0]); err == nil {
				t.Error("with Force, the revocation does not fail, although Vault has still refused the rotation")
			}
			f.wantRevokedKIDs(kidA, kidB)
			_, again, err := f.revoke(keyadmin.Suspects{Ring: "a", Version: 1})
			if err == nil || strings.Contains(err.Error(), "its key still signs") || len(again.Skipped) > 0 {
				t.Errorf("the key is barred already, and another run spares it: %+v, %v", again.Skipped, err)
			}
			f.vault.Fail(nil)
			f.cfg.Timeout = patience
			for _, s := range out.Remaining {
				if _, _, err := f.revoke(s); err != nil {
					t.Fatal(err)
				}
			}
			if s := f.state("a"); s.Avail < 2 { // a request that outlived its run may have added one more version
				t.Errorf("ring a is %+v, want no version 1", s)
			}
		})
	}
}

// TestRevokeWithoutAnswer: the kid must be barred all the same: it may have leaked, and Vault may have
// carried out the rotation.
func TestRevokeWithoutAnswer(t *testing.T) {
	t.Parallel()
	for name, silence := range map[string]error{
		"no connection":      vaultapi.ErrUnavailable,
		"a proxy's answer":   fmt.Errorf("%w: %w", vaultapi.ErrUnavailable, &vaultapi.Error{Status: http.StatusBadGateway}),
		"a broken-off reply": vaultapi.ErrMalformed,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.refuseWrites("transit/keys/es/rotate", silence)
			f.cfg.Timeout = 20 * time.Millisecond // of real time
			if _, _, err := f.revoke(keyadmin.Suspects{Version: 1}); !errors.Is(err, keyadmin.ErrTimeout) {
				t.Errorf("error %v, want %v", err, keyadmin.ErrTimeout)
			}
			f.wantRevokedKIDs(f.kid("es", 1))
		})
	}
}

// TestRevokeInAFullKey: retired versions that leave no room for another one must be trimmed first.
func TestRevokeInAFullKey(t *testing.T) {
	t.Parallel()
	f := threeVersions(t)
	f.setMinimums("es", minimums{MinDec: 3, MinEnc: 0})
	f.vault.Fail(func(_, path string) error {
		if path == "transit/keys/es/rotate" && f.vault.Calls("write", "transit/keys/es/trim") == 0 {
			return answer(vaultapi.ErrUnavailable, http.StatusInternalServerError, "put failed due to value being too large")
		}
		return nil
	})
	if _, _, err := f.revoke(keyadmin.Suspects{Version: 3}); err != nil {
		t.Fatal(err)
	}
	f.wantState("es", state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4})
}

// TestRevokeAlwaysLeavesAKey: whatever fails from a request on, and whatever another operator revokes before
// it, a version must be left that may sign.
func TestRevokeAlwaysLeavesAKey(t *testing.T) {
	t.Parallel()
	denied := answer(vaultapi.ErrPermissionDenied, http.StatusForbidden, "permission denied")
	for name, happen := range map[string]func(f *fixture){
		"Vault is sealed":     func(f *fixture) { f.vault.Seal(true) }, // for longer than the revocation's patience
		"the token ends":      func(f *fixture) { f.vault.Fail(func(string, string) error { return denied }) },
		"Redis goes away":     func(f *fixture) { f.redis.err = errDown },
		"the same revocation": func(f *fixture) { _ = f.tryRevoke(keyadmin.Suspects{Version: 3}) },
		"another one":         func(f *fixture) { _ = f.tryRevoke(keyadmin.Suspects{Version: 2}) },
		"a revocation of all": func(f *fixture) { _ = f.tryRevoke(keyadmin.Suspects{All: true}) },
		"another one, no right": func(f *fixture) {
			f.refuseWrites("transit/keys/es/rotate", denied)
			_ = f.tryRevoke(keyadmin.Suspects{Version: 2})
		},
	} {
		for _, s := range []keyadmin.Suspects{{Version: 2}, {Version: 3}, {All: true}} {
			t.Run(fmt.Sprintf("%s, %+v", name, s), func(t *testing.T) {
				t.Parallel()
				for n := 1; n <= 12; n++ { // a revocation has fewer requests
					f := threeVersions(t)
					f.setMinimums("es", minimums{MinDec: 1, MinEnc: 2}) // version 1 does not sign any more
					if name == "Vault is sealed" {
						f.cfg.Timeout = 500 * time.Millisecond // of real time: longer than any pause of this machine
					}
					requests := 0
					f.vault.Hook(func(_ context.Context, op, path string) {
						f.wantSignable(fmt.Sprintf("%d: before %s %s", n, op, path))
						requests++
						if requests == n {
							happen(f)
						}
					})
					_ = f.tryRevoke(s)
					f.vault.Hook(nil)
					f.wantSignable(fmt.Sprintf("%d: at the end", n))
				}
			})
		}
	}
}

func (f *fixture) wantSignable(when string) {
	f.t.Helper()
	for _, v := range f.vault.Signable("es") {
		if _, isRevoked := f.redis.revoked[f.kid("es", v)]; !isRevoked {
			return
		}
	}
	f.t.Fatalf("%s: no version may sign; written: %v\n%s", when, f.steps, f.log)
}
