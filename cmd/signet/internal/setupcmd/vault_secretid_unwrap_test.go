package setupcmd

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

// Another cluster rejects a wrapping token in the same words as one that was already used.
func TestUnknownWrappingTokenMayBeFromAnotherCluster(t *testing.T) {
	server := httptest.NewServer(clitest.Respond(http.StatusBadRequest, `{"errors":["wrapping token is not valid or does not exist"]}`))
	defer server.Close()
	text := strings.Replace(configWithVault(server.URL), "{method: token, token: {file: token}}",
		"{method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}", 1)
	path := clitest.WriteConfig(t, map[string]string{"signet.yaml": text, "role_id": "role"})
	root := signet()
	root.SetIn(strings.NewReader("hvs.fromAnotherCluster00000\n"))
	var out strings.Builder

	code := cli.Run(t.Context(), root, []string{"vault", "secret-id", "unwrap", "--config", path}, &out, &out)

	expect.Equal(t, "exit code", code, clitest.ExitFailed)
	clitest.WantContains(t, out.String(), "a performance secondary is another cluster", "may have been intercepted")
}
