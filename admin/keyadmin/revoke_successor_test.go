package keyadmin_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"signet/admin/keyadmin"
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
)

func vaultError(kind error, status int, message string) error {
	return fmt.Errorf("%w: %w", kind, &vaultapi.Error{Op: "write", Status: status, Messages: []string{message}})
}

func (f *fixture) failWrites(path string, err error) {
	f.vault.Fail(func(op, requested string) error {
		if op == "write" && requested == path {
			return err
		}
		return nil
	})
}

// If Vault rejects the rotation that would replace a ring's only version, Revoke must leave
// the ring unchanged. Revoking that version would leave the ring unable to issue tokens.
func TestRevokeSkipsRingWithoutSuccessor(t *testing.T) {
	t.Parallel()
	for name, rejection := range map[string]error{
		"denied":       vaultError(vaultapi.ErrPermissionDenied, http.StatusForbidden, "permission denied"),
		"sealed":       vaultError(vaultapi.ErrSealed, http.StatusServiceUnavailable, "Vault is sealed"),
		"server error": vaultError(vaultapi.ErrUnavailable, http.StatusInternalServerError, "internal error"),
		"not found":    vaultError(vaultapi.ErrNotFound, http.StatusNotFound, "no handler for route"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t, ringConfig("a", signer.ES256), ringConfig("b", signer.ES256))
				kidA, kidB := f.kid("a", 1), f.kid("b", 1)
				f.failWrites("transit/keys/a/rotate", rejection)
				var otherSiteKIDs []string
				f.cfg.RevokeAtOtherSites = func(_ context.Context, kids []string) error {
					otherSiteKIDs = kids
					return nil
				}

				_, out, err := f.revoke(keyadmin.RevokeOptions{All: true})
				if !errors.Is(err, rejection) || !strings.Contains(err.Error(), `ring "a" was left unchanged, and its key still signs`) {
					t.Errorf("got %v, want an error that wraps Vault's rejection and names the skipped ring", err)
				}
				f.wantState("a", state{Latest: 1, MinDec: 1})
				f.wantState("b", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
				f.wantRevokedKIDs(kidB)
				if !slices.Equal(otherSiteKIDs, []string{kidB}) {
					t.Errorf("kids revoked at other sites: got %q, want %q", otherSiteKIDs, kidB)
				}
				if len(out.Skipped) != 1 {
					t.Fatalf("got skipped %+v, want one ring", out.Skipped)
				}
				expect.Equal(t, "skipped ring", out.Skipped[0].Ring, "a")
				expect.Equal(t, "Force", out.Skipped[0].Force, true)

				f.allowTimeouts() // Vault keeps rejecting the rotation
				if _, _, err := f.revoke(out.Skipped[0]); err == nil {
					t.Error("Revoke with Force succeeded even though Vault rejected the rotation")
				}
				f.wantRevokedKIDs(kidA, kidB)
				_, repeatResult, err := f.revoke(keyadmin.RevokeOptions{Ring: "a", Version: 1})
				if err == nil || strings.Contains(err.Error(), "its key still signs") {
					t.Fatalf("got %v, want an error that does not say that the revoked key still signs", err)
				}
				expect.Equal(t, "rings skipped for an already revoked key", len(repeatResult.Skipped), 0)
				f.vault.Fail(nil)
				for _, s := range out.Remaining {
					if _, _, err := f.revoke(s); err != nil {
						t.Fatal(err)
					}
				}
				// A request that was still in flight when an earlier call timed out may have
				// added a version, so only a lower bound can be checked.
				if s := f.state("a"); s.Avail < 2 {
					t.Errorf("ring a: got %+v, want version 1 trimmed", s)
				}
			})
		})
	}
}

// If Vault does not respond to the rotation request, the kid must still be revoked, because
// the key may have leaked and the rotation may have succeeded.
func TestRevokeWhenVaultDoesNotRespond(t *testing.T) {
	t.Parallel()
	for name, failure := range map[string]error{
		"no connection":      vaultapi.ErrUnavailable,
		"proxy error":        fmt.Errorf("%w: %w", vaultapi.ErrUnavailable, &vaultapi.Error{Status: http.StatusBadGateway}),
		"truncated response": vaultapi.ErrMalformed,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				f.failWrites("transit/keys/es/rotate", failure)
				f.allowTimeouts()
				if _, _, err := f.revoke(keyadmin.RevokeOptions{Version: 1}); !errors.Is(err, keyadmin.ErrTimeout) {
					t.Errorf("got %v, want %v", err, keyadmin.ErrTimeout)
				}
				f.wantRevokedKIDs(f.kid("es", 1))
			})
		})
	}
}

// If the key's entry in Vault's storage has reached its size limit, Revoke must trim the
// retired versions before it can rotate the key.
func TestRevokeWithFullStorage(t *testing.T) {
	t.Parallel()
	f := newThreeVersionFixture(t)
	f.setMinimums("es", minimums{MinDec: 3, MinEnc: 0})
	f.vault.Fail(func(_, path string) error {
		if path == "transit/keys/es/rotate" && f.vault.Calls("write", "transit/keys/es/trim") == 0 {
			return vaultError(vaultapi.ErrUnavailable, http.StatusInternalServerError, "put failed due to value being too large")
		}
		return nil
	})
	if _, _, err := f.revoke(keyadmin.RevokeOptions{Version: 3}); err != nil {
		t.Fatal(err)
	}
	f.wantState("es", state{Latest: 4, MinDec: 4, MinEnc: 4, Avail: 4})
}

// At every point during a revocation, the ring must have a version that can sign, even if a
// dependency fails or another revocation runs concurrently.
func TestRevokeAlwaysLeavesSigningVersion(t *testing.T) {
	t.Parallel()
	denied := vaultError(vaultapi.ErrPermissionDenied, http.StatusForbidden, "permission denied")

	for name, disrupt := range map[string]func(f *fixture){
		"Vault is sealed":            func(f *fixture) { f.vault.Seal(true) }, // for longer than Config.Timeout
		"token expires":              func(f *fixture) { f.vault.Fail(func(string, string) error { return denied }) },
		"Redis fails":                func(f *fixture) { f.redis.Fail(errDown) },
		"revocation of version 3":    func(f *fixture) { _ = f.tryRevoke(keyadmin.RevokeOptions{Version: 3}) },
		"revocation of version 2":    func(f *fixture) { _ = f.tryRevoke(keyadmin.RevokeOptions{Version: 2}) },
		"revocation of all versions": func(f *fixture) { _ = f.tryRevoke(keyadmin.RevokeOptions{All: true}) },
		"concurrent revocation with rotation denied": func(f *fixture) {
			f.failWrites("transit/keys/es/rotate", denied)
			_ = f.tryRevoke(keyadmin.RevokeOptions{Version: 2})
		},
	} {
		for _, s := range []keyadmin.RevokeOptions{{Version: 2}, {Version: 3}, {All: true}} {
			t.Run(fmt.Sprintf("%s, %+v", name, s), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					// Inject the disruption at the nth request to Vault. Every revocation makes
					// fewer than 12 requests.
					for n := 1; n <= 12; n++ {
						f := newThreeVersionFixture(t)
						f.setMinimums("es", minimums{MinDec: 1, MinEnc: 2}) // deactivate version 1
						if name == "Vault is sealed" {
							f.allowTimeouts()
						}

						requests := 0
						f.vault.Hook(func(_ context.Context, op, path string) {
							f.wantSignable(fmt.Sprintf("disruption at request %d, before %s %s", n, op, path))
							requests++
							if requests == n {
								disrupt(f)
							}
						})

						_ = f.tryRevoke(s)
						f.vault.Hook(nil)
						f.wantSignable(fmt.Sprintf("disruption at request %d, after the revocation", n))
					}
				})
			})
		}
	}
}

func (f *fixture) wantSignable(when string) {
	f.t.Helper()
	for _, v := range f.vault.Signable("es") {
		if !slices.Contains(f.redis.Revoked.Get(), f.kid("es", v)) {
			return
		}
	}
	f.t.Fatalf("%s: no version can sign; writes: %v\n%s", when, f.steps, f.log)
}
