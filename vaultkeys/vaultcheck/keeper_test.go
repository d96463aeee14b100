package vaultcheck_test

import (
	"testing"

	"signet/vaultkeys/vaultapi"
)

// Without the issuer's credentials, the keeper reads the rings itself, so that the checks
// that depend on them still run.
func TestKeeperOnly(t *testing.T) {
	const mount = "sys/internal/ui/mounts/transit"

	for name, c := range map[string]struct {
		mutate func(*fixture)
		want   []string // prefixes of the expected findings
	}{
		"correct setup": {mutate: func(*fixture) {}},
		"missing ring": {
			mutate: func(f *fixture) { f.vault.DeleteKey("es") },
			want:   []string{"fail transit/keys/es: the key does not exist"},
		},
		"unreadable ring": {
			mutate: func(f *fixture) { f.keeper.fail["transit/keys/es"] = vaultapi.ErrPermissionDenied },
			want:   []string{"fail transit/keys/es: the keeper's Vault token cannot read this key"},
		},
		"keeper can sign": {
			mutate: func(f *fixture) {
				f.keeper.deny = func(path string, in map[string]any) bool { return path != "transit/sign/ed" && keeperDenies(path, in) }
			},
			want: []string{"fail transit/sign/ed: the keeper's Vault token can sign"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.cfg.Issuer = nil
			f.keeper.responses[mount] = f.issuer.responses[mount]
			f.keeper.fail["transit/keys/"+macKey] = vaultapi.ErrPermissionDenied
			c.mutate(f)
			f.wantFindings(t, c.want...)
		})
	}
}
