package setupcmd

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestSecretIDDryRunSaysSoOnTerminal(t *testing.T) {
	vault := httptest.NewServer(clitest.Respond(http.StatusOK, `{"data":{}}`))
	t.Cleanup(vault.Close)
	t.Setenv("VAULT_TOKEN", "operator-token")
	path := testutil.TempFile(t, "signet.yaml", `issuer: https://tokens.example.com
vault:
  address: `+vault.URL+`
  insecure: true
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings: [{name: signet-es256}]
redis: {tls: {}}
`)
	screen := signet.RunOnTerminal(t, 100, "", clitest.ExitOK, "vault", "secret-id", "revoke", "--logins", "--dry-run", "--config", path)
	if !strings.HasSuffix(screen, "\nDry run: no changes were made.\n") {
		t.Errorf("want a last line about the dry run:\n%s", screen)
	}
}

func TestRedirectedStderrIsNotWrapped(t *testing.T) {
	path := configForHandler(t, clitest.Respond(http.StatusOK, `{"data":{}}`))
	t.Setenv("VAULT_NAMESPACE", "prod")
	_, terminal := clitest.OpenTerminal(t)
	t.Cleanup(func() { _ = terminal.Close() })
	clitest.SetWidth(t, terminal, 40)

	var stderr strings.Builder
	code := signet.Exec(t.Context(), []string{"vault", "secret-id", "list", "--config", path}, terminal, &stderr)

	expect.Equal(t, "exit code", code, clitest.ExitOK)
	clitest.WantContains(t, stderr.String(), "note: sending your Vault token to http://")
}

func TestUnwrittenPlanRevokesNoLogin(t *testing.T) {
	path := configForHandler(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "accessor") { // the search for logins, or their revocation
			t.Errorf("got a request for %s", r.URL.Path)
		}
		clitest.Respond(http.StatusOK, `{"data":{}}`).ServeHTTP(w, r)
	}))
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = full.Close() })

	code := signet.Exec(t.Context(), []string{"vault", "secret-id", "revoke", "--logins", "--yes", "--config", path}, full, io.Discard)

	expect.Equal(t, "exit code", code, clitest.ExitFailed)
}
