package keyscmd

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
)

func TestKeysBlamesNamespaceInsteadOfPolicy(t *testing.T) {
	f := newKeysFixture(t)
	mux := http.NewServeMux()
	mux.Handle("/v1/sys/health", clitest.Respond(http.StatusOK, `{}`))
	mux.Handle("/v1/auth/token/lookup-self", clitest.Respond(http.StatusOK, `{"data":{"namespace_path":"org/team/"}}`))
	mux.Handle("/", clitest.Respond(http.StatusForbidden, `{"errors":["permission denied"]}`))
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	t.Setenv("VAULT_ADDR", server.URL)
	for _, command := range []string{"rotate --yes", "rotate --dry-run", "revoke --all --dry-run"} {
		t.Run(command, func(t *testing.T) {
			stdout, stderr := f.runKeys(t, clitest.ExitFailed, strings.Fields(command), `namespace "org/team"`)
			if strings.Contains(stdout+stderr, "signet-key-operator") {
				t.Errorf("the policy was blamed:\n%s%s", stdout, stderr)
			}
		})
	}
}
