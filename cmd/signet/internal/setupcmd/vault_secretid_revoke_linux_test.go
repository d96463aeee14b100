package setupcmd

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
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
