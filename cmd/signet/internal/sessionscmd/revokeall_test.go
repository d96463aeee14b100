package sessionscmd

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"signet/audit"
	"signet/cmd/signet/internal/clitest"
	"signet/redis/redisstate"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

// wantVersions checks a key's newest version, and the oldest that is not retired.
func wantVersions(t *testing.T, vault *vaulttest.Fake, name string, oldest, newest int) {
	t.Helper()
	vault.Fail(nil)
	key, _, err := transit.ReadKey(t.Context(), vault, name, "transit/keys/"+name)
	if err != nil || key.MinLive() != oldest || key.Latest != newest {
		t.Errorf("%s: got versions %d to %d (%v), want %d to %d", name, key.MinLive(), key.Latest, err, oldest, newest)
	}
}

func deny(d *clitest.Deployment, denied string) {
	d.Vault.Fail(func(_, path string) error {
		if path != denied {
			return nil
		}
		return &vaultapi.Error{Status: http.StatusForbidden, Messages: []string{"permission denied"}}
	})
}

func addSettings(t *testing.T, d *clitest.Deployment, settings string) {
	t.Helper()
	testutil.WriteFile(t, d.Config, settings+"\n"+string(testutil.ReadFile(t, d.Config)))
}

func TestRevokeAllReplacesTheConfiguredKey(t *testing.T) {
	d := clitest.NewDeployment(t)
	d.Vault.CreateKey("shop-refresh", "hmac")
	addSettings(t, d, "name: shop\naudit: {file: records}")

	stdout, _ := signet.Run(t, clitest.ExitOK, "sessions", "revoke-all", "--config", d.Config, "--dry-run")
	clitest.WantContains(t, stdout, "transit/keys/shop-refresh", "Issuer: https://tokens.example.com\n")
	wantVersions(t, d.Vault, "shop-refresh", 1, 1)

	stdout, _ = signet.Run(t, clitest.ExitOK, "sessions", "revoke-all", "--config", d.Config, "--yes", "--reason", "INC-1042")
	clitest.WantContains(t, stdout, "All users are logged out")
	wantVersions(t, d.Vault, "shop-refresh", 2, 2)
	wantVersions(t, d.Vault, "signet-refresh", 1, 1)

	records := clitest.ReadCommandRecords(t, filepath.Join(filepath.Dir(d.Config), "records"+audit.CommandsSuffix), audit.EventCommand)
	if len(records) != 1 {
		t.Fatalf("got %d records, want 1: %+v", len(records), records)
	}
	expect.Equal(t, "Kind", records[0].Kind, "sessions revoke-all")
	expect.Equal(t, "StatedReason()", records[0].StatedReason(), "INC-1042")
	expect.Equal(t, "Reason", records[0].Reason, "")
}

// A rehearsal must fail wherever the real run would.
func TestRevokeAllDryRunFailsLikeTheRealRun(t *testing.T) {
	const key = "transit/keys/signet-refresh"

	for name, c := range map[string]struct {
		settings, denied string
		want             string
		newest           int // of signet-refresh, after the real run
	}{
		"missing key":      {settings: "name: shop", want: "transit/keys/shop-refresh does not exist; compare name", newest: 1},
		"key of a ring":    {settings: "refresh: {mac_key: signet-es256}", want: "has the type ecdsa-p256, want hmac", newest: 1},
		"no read":          {denied: key, want: "token that may read " + key, newest: 1},
		"no rotation":      {denied: key + "/rotate", want: "token that may read " + key, newest: 1},
		"no configuration": {denied: key + "/config", want: "token that may read " + key, newest: 2},
	} {
		t.Run(name, func(t *testing.T) {
			d := clitest.NewDeployment(t)
			addSettings(t, d, c.settings)
			deny(d, c.denied)

			for _, flag := range []string{"--dry-run", "--yes"} {
				stdout, stderr := signet.Run(t, clitest.ExitFailed, "sessions", "revoke-all", "--config", d.Config, flag)
				clitest.WantContains(t, stderr, c.want)
				if strings.Contains(stdout, "are logged out") {
					t.Errorf("%s: got %q, want no report of success", flag, stdout)
				}
			}

			wantVersions(t, d.Vault, "signet-refresh", 1, c.newest)
			wantVersions(t, d.Vault, "signet-es256", 1, 1)
		})
	}
}

func TestRevokeAllDryRunFailsIfPermissionsAreUnknown(t *testing.T) {
	d := clitest.NewDeployment(t)
	deny(d, "sys/capabilities-self")
	_, stderr := signet.Run(t, clitest.ExitFailed, "sessions", "revoke-all", "--config", d.Config, "--dry-run")
	clitest.WantContains(t, stderr, "allow the token to update sys/capabilities-self")
	if strings.Contains(stderr, "/rotate") {
		t.Errorf("got %q, want no request for permissions that the token has", stderr)
	}
	signet.Run(t, clitest.ExitOK, "sessions", "revoke-all", "--config", d.Config, "--yes")
}

func TestRevokeAllDryRunFailsIfVaultCannotCheckPermissions(t *testing.T) {
	d := clitest.NewDeployment(t)
	d.Vault.Fail(func(_, path string) error {
		if path != "sys/capabilities-self" {
			return nil
		}
		return &vaultapi.Error{Status: http.StatusInternalServerError, Messages: []string{"internal error"}}
	})

	_, stderr := signet.Run(t, clitest.ExitFailed, "sessions", "revoke-all", "--config", d.Config, "--dry-run")
	clitest.WantContains(t, stderr, "checking the token's permissions", "run the command again")
}

const trimByHand = "`vault write transit/keys/signet-refresh/trim min_available_version=2`"

func TestRevokeAllSuggestsTrimByHandOnlyIfTokenIsTheCause(t *testing.T) {
	for name, c := range map[string]struct {
		status  int
		message string
		want    bool
	}{
		"spent token":  {http.StatusForbidden, "permission denied; invalid token", true},
		"failed write": {http.StatusInternalServerError, "internal error", false},
	} {
		t.Run(name, func(t *testing.T) {
			d := clitest.NewDeployment(t)
			var failing atomic.Bool
			d.Vault.Fail(func(_, path string) error {
				if !strings.HasPrefix(path, "transit/") || !strings.HasSuffix(path, "/trim") && !failing.Load() {
					return nil
				}
				failing.Store(true)
				return &vaultapi.Error{Status: c.status, Messages: []string{c.message}}
			})

			_, stderr := signet.Run(t, clitest.ExitFailed, "sessions", "revoke-all", "--config", d.Config, "--yes")
			if strings.Contains(stderr, trimByHand) != c.want || strings.Contains(stderr, "run the command again") == c.want {
				t.Errorf("got %q, want a trim by hand: %t", stderr, c.want)
			}
		})
	}
}

func TestRevokeAllTrimsOrFails(t *testing.T) {
	const path = "transit/keys/signet-refresh"
	for name, c := range map[string]struct {
		denied  string
		trimmed bool
		code    int
	}{
		"allowed": {trimmed: true, code: clitest.ExitOK},
		"denied":  {denied: path + "/trim", code: clitest.ExitFailed},
	} {
		t.Run(name, func(t *testing.T) {
			d := clitest.NewDeployment(t)
			deny(d, c.denied)
			for flag, advice := range map[string]string{
				"--dry-run": "and " + c.denied,
				"--yes":     trimByHand,
			} {
				_, stderr := signet.Run(t, c.code, "sessions", "revoke-all", "--config", d.Config, flag)
				if !c.trimmed {
					clitest.WantContains(t, stderr, advice)
				} else if strings.Contains(stderr, "warning") {
					t.Errorf("%s: got %q, want no warning", flag, stderr)
				}
			}

			wantVersions(t, d.Vault, "signet-refresh", 2, 2)
			key, _, err := transit.ReadKey(t.Context(), d.Vault, "signet-refresh", path)
			if err != nil || key.HasRetired() == c.trimmed {
				t.Errorf("got min_available_version %d (%v), want trimmed = %t", key.MinAvailable, err, c.trimmed)
			}
		})
	}
}

func TestRevokeAllFailsBeforeItReachesVault(t *testing.T) {
	for name, c := range map[string]struct{ settings, token, want string }{
		"invalid configuration": {settings: "typo: 1", token: "operator-token", want: "typo"},
		"no token":              {want: "VAULT_TOKEN"},
	} {
		t.Run(name, func(t *testing.T) {
			d := clitest.NewDeployment(t)
			addSettings(t, d, c.settings)
			t.Setenv("VAULT_TOKEN", c.token)
			_, stderr := signet.Run(t, clitest.ExitFailed, "sessions", "revoke-all", "--config", d.Config, "--yes")
			clitest.WantContains(t, stderr, c.want)
			wantVersions(t, d.Vault, "signet-refresh", 1, 1)
		})
	}
}

func TestRevokeAllComparesMACKeyWithReplicas(t *testing.T) {
	for name, c := range map[string]struct {
		macKey, redisError, want string
		code                     int
	}{
		"same key":    {macKey: "signet-refresh", code: clitest.ExitOK},
		"renamed key": {macKey: "signet-refresh-2", want: "replicas use signet-refresh-2 (at app1)", code: clitest.ExitFailed},
		"no Redis":    {redisError: "ERR unavailable", want: "cannot confirm that the replicas use", code: clitest.ExitFailed},
	} {
		t.Run(name, func(t *testing.T) {
			d := clitest.NewDeployment(t)
			report := clitest.NewReporter(t, d.Redis)

			for _, flag := range []string{"--dry-run", "--yes"} {
				d.Redis.SetError("")
				report(redisstate.Report{Name: "app1", MACKey: c.macKey})
				d.Redis.SetError(c.redisError)

				stdout, stderr := signet.Run(t, c.code, "sessions", "revoke-all", "--config", d.Config, flag)

				clitest.WantContains(t, stderr, c.want)
				expect.Equal(t, "reports success", strings.Contains(stdout, "are logged out"), flag == "--yes" && c.code == clitest.ExitOK)
			}
			wantVersions(t, d.Vault, "signet-refresh", 2, 2)
		})
	}
}

func TestRevokeAllUsageErrors(t *testing.T) {
	d := clitest.NewDeployment(t)
	for flags, want := range map[string]string{"--yes --config other.yaml": "specify --config once", "": "use --yes"} {
		_, stderr := signet.Run(t, clitest.ExitUsage, append([]string{"sessions", "revoke-all", "--config", d.Config}, strings.Fields(flags)...)...)
		clitest.WantContains(t, stderr, want)
	}
	wantVersions(t, d.Vault, "signet-refresh", 1, 1)
}

// Just after a failover, a standby can redirect to the former active node, which redirects again.
// The Vault CLI takes that for success.
func TestRevokeAllFailsBehindTwoRedirects(t *testing.T) {
	for _, redirected := range []string{"/rotate", "/config"} {
		t.Run(redirected, func(t *testing.T) {
			d := clitest.NewDeployment(t)
			standby := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if strings.HasSuffix(r.URL.Path, redirected) {
					http.Redirect(w, r, "http://"+r.Host+r.URL.Path, http.StatusTemporaryRedirect)
					return
				}
				d.Vault.ServeHTTP(w, r)
			}))
			t.Cleanup(standby.Close)
			testutil.WriteFile(t, d.Config, regexp.MustCompile(`http://\S+`).ReplaceAllString(string(testutil.ReadFile(t, d.Config)), standby.URL))
			_, stderr := signet.Run(t, clitest.ExitFailed, "sessions", "revoke-all", "--config", d.Config, "--yes")
			clitest.WantContains(t, stderr, "users may still be logged in", "run the command again")
		})
	}
}
