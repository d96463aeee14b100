package vaultapi_test

import (
	"testing"

	"signet/vaultkeys/vaultapi"
)

func TestLoginNamespace(t *testing.T) {
	for setting, namespace := range map[string]string{"/": "", "admin/": "admin", "admin/team": "admin/team"} {
		t.Run(setting, func(t *testing.T) {
			vault := newFakeVault()
			c := connect(t, vault, appRole(), func(c *vaultapi.Config) {
				c.Namespace = "admin/team"
				c.LoginNamespace = setting
			})
			for path, want := range map[string]string{
				"auth/approle/login":    namespace,
				"auth/token/renew-self": namespace,
				"sys/audit-hash/file":   namespace,
				"sys/audit":             "",
				"transit/keys/k":        "admin/team",
			} {
				_, _ = c.Write(t.Context(), path, struct{}{}, nil)
				if got := vault.requests(path)[0].header.Get("X-Vault-Namespace"); got != want {
					t.Errorf("%s went to the namespace %q, want %q", path, got, want)
				}
			}
		})
	}
}
