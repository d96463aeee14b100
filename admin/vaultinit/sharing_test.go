package vaultinit_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"signet/admin/secretid"
	"signet/admin/vaultinit"
	"signet/vaultkeys/vaultapi"
)

const (
	firstIssuer  = "https://first.example.com"
	secondIssuer = "https://second.example.com"
	issuerRole   = "auth/approle/role/signet-issuer"
)

// freshInit returns a function that configures Run the way `signet init` does for a new
// directory.
func freshInit(dir, issuer string) func(*vaultinit.Config) {
	return func(c *vaultinit.Config) {
		c.Fresh, c.IssuerURL, c.CredentialsDir = true, issuer, dir
		c.Issuer.SecretIDFile = filepath.Join(dir, "secret_id")
	}
}

func TestJoiningExistingDeployment(t *testing.T) {
	t.Parallel()
	const conflict, inUse = `with the issuer "` + firstIssuer + `", not "` + secondIssuer + `"`, "--for replica"
	for name, c := range map[string]struct {
		recorded        []string // the issuer URLs recorded in the existing SecretIDs
		role            string   // the role that those SecretIDs belong to
		listErr         error
		started, copied bool
		wantErr         string
	}{
		"different issuer":                    {recorded: []string{firstIssuer}, role: issuerRole, wantErr: conflict},
		"different issuer in keeper SecretID": {recorded: []string{firstIssuer}, role: keeperRole, wantErr: conflict},
		"one of several issuers differs":      {recorded: []string{secondIssuer, "", firstIssuer}, role: issuerRole, wantErr: conflict},
		"lookalike issuer":                    {recorded: []string{"https://s\u0435cond.example.com"}, role: issuerRole, wantErr: "(character 10 is U+0435"},
		"same issuer":                         {recorded: []string{"", secondIssuer}, role: issuerRole, wantErr: inUse},
		"no issuer recorded":                  {recorded: []string{""}, role: issuerRole, wantErr: inUse},
		"another auth method":                 {started: true, wantErr: inUse},
		"unfinished setup":                    {},
		"listing denied":                      {listErr: vaultapi.ErrPermissionDenied, wantErr: "listing the SecretIDs of signet-issuer"},
		"existing file, same issuer":          {recorded: []string{firstIssuer, secondIssuer}, role: issuerRole, copied: true},
		"existing file, different issuer":     {recorded: []string{firstIssuer}, role: issuerRole, copied: true, wantErr: conflict},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			mustRun(t, f, nil)
			for _, issuer := range c.recorded {
				if _, err := secretid.Create(t.Context(), f, c.role, secretid.Owner{Issuer: issuer}); err != nil {
					t.Fatal(err)
				}
			}
			if c.started {
				f.stored[logHead] = map[string]any{}
			}
			f.fail["list "+issuerRole+"/secret-id"] = c.listErr

			_, err := run(t, f, func(cfg *vaultinit.Config) {
				freshInit(t.TempDir(), secondIssuer)(cfg)
				cfg.Fresh, cfg.NewHost = !c.copied, c.copied
			})

			if c.wantErr != "" {
				wantError(t, err, c.wantErr)
				wantWrites(t, f)
				return
			}
			if err != nil {
				t.Error(err)
			}
			wantWrites(t, f, issuerRole+"/secret-id")
		})
	}
}

func TestJoiningDeploymentThatPredatesLog(t *testing.T) {
	t.Parallel()
	for name, hasAppRole := range map[string]bool{"another auth method": false, "unfinished setup": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			mustRun(t, f, nil)
			f.removeLog()
			if hasAppRole {
				mustRun(t, f, freshInit(t.TempDir(), secondIssuer))
				return
			}
			delete(f.stored, issuerRole)

			_, err := run(t, f, freshInit(t.TempDir(), secondIssuer))

			wantError(t, err, "--for replica")
			wantWrites(t, f)
		})
	}
}

func TestRetryWithCorrectedIssuer(t *testing.T) {
	t.Parallel()
	t.Run("after the SecretID was saved", func(t *testing.T) {
		t.Parallel()
		f, dir := newFakeVault(), t.TempDir()
		f.fail["write auth/approle/role/signet-keeper/secret-id"] = vaultapi.ErrUnavailable

		_, err := run(t, f, func(c *vaultinit.Config) {
			freshInit(dir, firstIssuer)(c)
			c.KeeperCredentialsDir = t.TempDir()
		})

		if !errors.Is(err, vaultapi.ErrUnavailable) {
			t.Fatalf("got %v, want %v", err, vaultapi.ErrUnavailable)
		}
		if _, err := run(t, f, freshInit(t.TempDir(), secondIssuer)); err == nil {
			t.Error("Run succeeded in another directory with a different issuer, want an error")
		}
		mustRun(t, f, freshInit(dir, secondIssuer))
	})

	t.Run("after the SecretID could not be saved", func(t *testing.T) {
		t.Parallel()
		f, dir := newFakeVault(), t.TempDir()
		if err := os.Mkdir(filepath.Join(dir, "secret_id"), 0o700); err != nil {
			t.Fatal(err)
		}
		if _, err := run(t, f, freshInit(dir, firstIssuer)); err == nil || len(f.secretIDs) != 1 {
			t.Fatalf("got error %v and %d SecretIDs, want an error and 1 SecretID", err, len(f.secretIDs))
		}
		mustRun(t, f, freshInit(t.TempDir(), secondIssuer))
	})
}

func TestSecretIDRequestMetadata(t *testing.T) {
	t.Parallel()
	for owner, want := range map[secretid.Owner]string{
		{}:                                  "",
		{Host: "app1"}:                      " metadata=host=app1",
		{Issuer: firstIssuer}:               " metadata=issuer=" + firstIssuer,
		{Host: "app1", Issuer: firstIssuer}: " metadata=host=app1,issuer=" + firstIssuer,
		{Issuer: firstIssuer + "/Tenant"}:   "",
		{Issuer: firstIssuer + "/$(id)"}:    "",
		{Issuer: firstIssuer + strings.Repeat("/long", 10)}: "",
	} {
		_, got, _ := strings.Cut(vaultinit.SecretIDRequest("", issuerRole, owner), "/secret-id")
		if got != want {
			t.Errorf("%+v: got %q, want %q", owner, got, want)
		}
	}
}
