package manual

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

const logoutSection = "Log out all users"

// logOutAllUsers runs the command, and compares its output with both procedures that show it.
func (in *incident) logOutAllUsers(t *testing.T) {
	t.Helper()
	out := in.term.run(t, confirmed(in.page.Section(t, logoutSection).Commands(t)))
	for _, title := range []string{logoutSection, stolenSection} {
		in.page.Section(t, title).SampleOf(t, "sessions revoke-all", "10s", harness.RefreshInterval.String()).WantSamples(t, out)
	}
}

// TestLogoutRunbook refreshes a stolen session between the two writes to Vault, when the replica
// already knows the new version. It then tries to undo the logout, as `terraform apply` would.
func TestLogoutRunbook(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	for name, logOut := range map[string]func(in *incident, t *testing.T, between func()){
		"command": (*incident).logOutSlowly,
		"by hand": func(in *incident, t *testing.T, between func()) {
			t.Helper()
			section := doctest.Read(t, "docs/operate/vault.md").Section(t, "Rotate the refresh token MAC key")
			in.term.run(t, section.BlockWith(t, "/rotate"))
			between()
			in.term.run(t, section.BlockWith(t, "/config"))
		},
		"trimmed after an upgrade": func(in *incident, t *testing.T, between func()) {
			t.Helper()
			// Up to 0.17.0, the command made only these two writes.
			in.Vault.Must(t, http.MethodPost, "transit/keys/"+macKey+"/rotate", nil)
			between()
			raised := map[string]int{"min_decryption_version": 2, "min_encryption_version": 2}
			in.Vault.Must(t, http.MethodPost, "transit/keys/"+macKey+"/config", raised)

			in.term.run(t, doctest.Read(t, "docs/operate/older-data.md").BlockWith(t, "vault write \"$KEY/trim"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			in := newIncident(t, false)
			access, stolen := in.host.StartSession(t, in.loginService, "user:alice")
			in.checkToken(t, access, "accepted")
			in.attacker.refreshTokens = []string{stolen}
			in.attacker.wantAccess(t, "access token, session")
			var laterAccess, later string
			logOut(in, t, func() {
				harness.Eventually(t, time.Minute, "the replica knows the new version", func() bool {
					return strings.Contains(in.host.Ops(t, "/metrics"), "\nsignet_mackey_version 2\n")
				})
				in.attacker.wantAccess(t, "access token, session") // a rotation alone logs out no user
				laterAccess, later = in.host.StartSession(t, in.loginService, "user:bob")
			})
			in.attacker.wantAccess(t, "")
			if name == "command" { // its time also covers a login with the new version
				in.checkToken(t, laterAccess, "rejected")
			} else {
				in.host.Refresh(t, in.loginService, later).Want(t, http.StatusOK)
			}
			in.checkToken(t, access, "rejected")
			in.checkClients(t, in.page.Section(t, logoutSection))

			lowered := map[string]int{"min_decryption_version": 1, "min_encryption_version": 0}
			status, _ := in.Vault.Do(t, in.Vault.RootToken, http.MethodPost, "transit/keys/"+macKey+"/config", lowered)
			if status != http.StatusBadRequest {
				t.Fatalf("lowering the minimum versions: got status %d, want 400", status)
			}
			in.Restart(t, in.host) // so that it has read the key since
			in.attacker.wantAccess(t, "")
			in.host.StartSession(t, in.loginService, "user:alice")
		})
	}
}

// logOutSlowly runs the runbook's command, and calls between while its second write is on the way.
func (in *incident) logOutSlowly(t *testing.T, between func()) {
	t.Helper()
	vault, err := url.Parse(in.Vault.Addr)
	if err != nil {
		t.Fatal(err)
	}
	var held atomic.Bool
	released, release := context.WithCancel(t.Context())
	defer release()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/config") {
			held.Store(true)
			<-released.Done()
		}
		httputil.NewSingleHostReverseProxy(vault).ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)

	term := in.term
	term.env = slices.Concat(term.env, []string{"VAULT_ADDR=" + proxy.URL})
	in.write(t, "proxy.yaml", strings.Replace(string(testutil.ReadFile(t, in.Config(0))), "http://"+in.VaultLink.Addr, proxy.URL, 1))
	command := term.start(t, strings.TrimSpace(confirmed(in.page.Section(t, logoutSection).Commands(t)))+" --config proxy.yaml")
	harness.Eventually(t, time.Minute, "the command sends its second write", held.Load)
	between()
	release()
	harness.Eventually(t, time.Minute, "the command exits", command.Exited)
	if !strings.Contains(command.Log(), "All users are logged out") {
		t.Errorf("the command failed:\n%s", command.Log())
	}
}
