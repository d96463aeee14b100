package reconcile_test

import (
	"slices"
	"testing"

	"signet/auditor/reconcile"
	"signet/config"
	"signet/vaultkeys/vaultspec"
)

// OwnRolesOf returns each role's name in lowercase, along with its auth method.
func TestOwnRoles(t *testing.T) {
	initRoles := []vaultspec.Role{{Name: "signet-issuer", Path: "auth/kubernetes/role/Shop"}}

	for name, c := range map[string]struct {
		auth       config.Auth
		extraRoles []string
		want       []reconcile.OwnRole // nil if the roles cannot be determined
	}{
		"AppRole": {
			auth: config.Auth{Method: config.AuthAppRole},
			want: []reconcile.OwnRole{{Name: "signet-issuer", Method: "kubernetes"}, {Name: "shop", Method: "kubernetes"}},
		},
		"configured role and an additional role": {
			auth:       config.Auth{Method: config.AuthKubernetes, Mount: "k8s/prod", Role: "Billing"},
			extraRoles: []string{"nightly"},
			want: []reconcile.OwnRole{
				{Name: "billing", Method: "k8s/prod"}, {Name: "nightly"}, {Name: "signet-issuer", Method: "kubernetes"}, {Name: "shop", Method: "kubernetes"},
			},
		},
		"token file": {
			auth: config.Auth{Method: config.AuthTokenFile},
			want: nil,
		},
		"token file and an empty shell variable": {
			auth:       config.Auth{Method: config.AuthTokenFile},
			extraRoles: []string{""},
			want:       nil,
		},
		"token file and an additional role": {
			auth:       config.Auth{Method: config.AuthTokenFile},
			extraRoles: []string{"agent"},
			want:       []reconcile.OwnRole{{Name: "agent"}, {Name: "signet-issuer"}, {Name: "shop"}},
		},
	} {
		got := reconcile.OwnRolesOf(&config.Config{Vault: config.Vault{Auth: c.auth}}, initRoles, c.extraRoles)
		if !slices.Equal(got, c.want) || (got == nil) != (c.want == nil) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
