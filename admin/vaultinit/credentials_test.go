package vaultinit_test

import (
	"errors"
	"path/filepath"
	"testing"

	"signet/admin/vaultinit"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultspec"
)

func TestNeedsCredentials(t *testing.T) {
	t.Parallel()
	withPolicies := func(names ...string) func(*fakeVault) {
		return func(f *fakeVault) { f.stored["auth/token/lookup-self"] = map[string]any{"policies": names} }
	}
	failWith := func(err error) func(*fakeVault) {
		return func(f *fakeVault) { f.fail["read auth/token/lookup-self"] = err }
	}

	for name, c := range map[string]struct {
		roleID, secretID string // file contents, or "-" for a missing file
		vault            func(*fakeVault)
		connectErr       error
		want             bool
	}{
		"valid credentials":          {roleID: "r", secretID: "s", vault: withPolicies("signet-issuer")},
		"no SecretID":                {roleID: "r", secretID: "-", want: true},
		"no RoleID":                  {roleID: "-", secretID: "s", want: true},
		"empty RoleID":               {roleID: "\n", secretID: "s", want: true},
		"login rejected":             {roleID: "r", secretID: "s", vault: failWith(vaultapi.ErrLoginRejected), want: true},
		"Vault unavailable":          {roleID: "r", secretID: "s", vault: failWith(vaultapi.ErrUnavailable)},
		"connection fails":           {roleID: "r", secretID: "s", connectErr: errors.New("no CA")},
		"other deployment's policy":  {roleID: "r", secretID: "s", vault: withPolicies("default", "shop-issuer"), want: true},
		"both deployments' policies": {roleID: "r", secretID: "s", vault: withPolicies("shop-issuer", "signet-issuer")},
		"custom policy":              {roleID: "r", secretID: "s", vault: withPolicies("signing")},
	} {
		dir := t.TempDir()
		login := vaultspec.Login{RoleIDFile: filepath.Join(dir, "role_id"), SecretIDFile: filepath.Join(dir, "secret_id")}
		for file, content := range map[string]string{login.RoleIDFile: c.roleID, login.SecretIDFile: c.secretID} {
			if content != "-" {
				testutil.WriteFile(t, file, content)
			}
		}
		vault := newFakeVault()
		if c.vault != nil {
			c.vault(vault)
		}

		connect := func() (transit.ReadWriter, error) { return vault, c.connectErr }
		if got := vaultinit.NeedsCredentials(t.Context(), login, "signet-issuer", connect); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}

	withoutFiles := vaultspec.Login{}
	if vaultinit.NeedsCredentials(t.Context(), withoutFiles, "signet-issuer", nil) {
		t.Error("without configured files: got true, want false")
	}
}

func TestCredentialsStayOutOfGit(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()

	mustRun(t, newFakeVault(), func(c *vaultinit.Config) { c.CredentialsDir = dir })

	expect.Equal(t, ".gitignore", string(testutil.ReadFile(t, filepath.Join(dir, ".gitignore"))), "/role_id\n/secret_id\n")
}
