package vaultinit_test

import (
	"errors"
	"path/filepath"
	"testing"

	"signet/admin/vaultinit"
	"signet/testutil/filetest"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// TestNeedsCredentials has the files of a login in several states, and Vaults that give the login several answers.
func TestNeedsCredentials(t *testing.T) {
	t.Parallel()
	policies := func(names ...string) func(*fake) {
		return func(f *fake) { f.stored["auth/token/lookup-self"] = map[string]any{"policies": names} }
	}
	fails := func(err error) func(*fake) {
		return func(f *fake) { f.fail["read auth/token/lookup-self"] = err }
	}
	for name, c := range map[string]struct {
		roleID, secretID string // the contents of the files; "-" = there is no file
		vault            func(*fake)
		connectErr       error
		want             bool
	}{
		"the login is good":                 {roleID: "r", secretID: "s", vault: policies("signet-issuer")},
		"no secret id":                      {roleID: "r", secretID: "-", want: true},
		"no role id":                        {roleID: "-", secretID: "s", want: true},
		"an empty role id":                  {roleID: "\n", secretID: "s", want: true},
		"Vault refuses the login":           {roleID: "r", secretID: "s", vault: fails(vaultapi.ErrLoginRejected), want: true},
		"Vault does not answer":             {roleID: "r", secretID: "s", vault: fails(vaultapi.ErrUnavailable)},
		"no connection can be made":         {roleID: "r", secretID: "s", connectErr: errors.New("no CA")},
		"the login is another deployment's": {roleID: "r", secretID: "s", vault: policies("default", "shop-issuer"), want: true},
		"the login is of both":              {roleID: "r", secretID: "s", vault: policies("shop-issuer", "signet-issuer")},
		"the login has policies of its own": {roleID: "r", secretID: "s", vault: policies("signing")},
	} {
		dir := t.TempDir()
		login := vaultinit.Login{RoleIDFile: filepath.Join(dir, "role_id"), SecretIDFile: filepath.Join(dir, "secret_id")}
		for file, content := range map[string]string{login.RoleIDFile: c.roleID, login.SecretIDFile: c.secretID} {
			if content != "-" {
				filetest.Write(t, file, content)
			}
		}
		vault := newFake()
		if c.vault != nil {
			c.vault(vault)
		}
		connect := func() (transit.ReadWriter, error) { return vault, c.connectErr }
		if got := login.NeedsCredentials(t.Context(), "signet-issuer", connect); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
	withoutFiles := vaultinit.Login{}
	if withoutFiles.NeedsCredentials(t.Context(), "signet-issuer", nil) {
		t.Error("a login without files needs credentials")
	}
}
