package auditcmd

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/clitest"
	"signet/config"
	"signet/testutil"
)

// A check was skipped while the login failed, so the run must not end as clean.
func TestFailedLoginStaysFailed(t *testing.T) {
	t.Parallel()
	vault := httptest.NewServer(clitest.Respond(http.StatusOK, `{"data":{"ttl":0,"policies":["signet-auditor"]}}`))
	t.Cleanup(vault.Close)
	tokenFile := filepath.Join(t.TempDir(), "token")
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())
	cmd.SetErr(t.Output())
	login, stop := startAuditorLogin(cmd, &config.Config{
		Vault:   config.Vault{Address: vault.URL},
		Auditor: &config.Auditor{Auth: config.Auth{Method: config.AuthTokenFile, TokenFile: tokenFile}},
	})
	defer stop()

	if _, err := login.Read(t.Context(), "sys/audit", nil); err == nil {
		t.Fatal("a request succeeded without a token")
	}
	testutil.WriteFile(t, tokenFile, "hvs.late")
	testutil.PollUntil(t, time.Minute, "the connection to recover", func() bool {
		_, err := login.conn.Read(t.Context(), "sys/audit", nil)
		return err == nil
	})
	if err := login.check(t.Context()); err == nil {
		t.Error("the login counts as successful, although a request failed")
	}
}
