package audithash_test

import (
	"errors"
	"strings"
	"testing"

	"signet/admin/auditor/audithash"
	"signet/vaultkeys/vaultapi"
)

// A tenant's token that cannot look itself up gets a plain denial from the root namespace,
// so both errors must name remedies that a tenant can use.
func TestRefusalNamesBothRemedies(t *testing.T) {
	for _, refusal := range []error{vaultapi.ErrRootOnly, vaultapi.ErrPermissionDenied} {
		t.Run(refusal.Error(), func(t *testing.T) {
			hasher := audithash.Hasher{Vault: &fakeVault{err: func(string) error { return refusal }}}
			_, err := hasher.All(t.Context(), []string{"v"})
			if !errors.Is(err, vaultapi.ErrPermissionDenied) {
				t.Fatalf("got %v, want a denial", err)
			}
			for _, want := range []string{"team that runs Vault", "--dedicated-mount", "docs/namespaces.md"} {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want %q", err, want)
				}
			}
			if strings.Contains(err.Error(), "signet-auditor") == errors.Is(err, vaultapi.ErrRootOnly) {
				t.Errorf("got %v, want the policy named only if it can help", err)
			}
		})
	}
}
