package servecmd

import (
	"path/filepath"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
)

func TestServeRejectsProxyThatCannotConnect(t *testing.T) {
	t.Parallel()
	text := strings.Replace(clitest.ValidConfig, `address: "127.0.0.1:0"`, "trusted_proxies: [10.0.0.7]", 1)
	path := filepath.Join(clitest.NewDir(t, map[string]string{"signet.yaml": text, "clients.yaml": "clients: []\n"}), "signet.yaml")

	_, stderr := signet.Run(t, clitest.ExitFound, "serve", "--check", "--without-secrets", "--config", path)
	clitest.WantContains(t, stderr, "listen.trusted_proxies[0]")

	_, stderr = signet.Run(t, clitest.ExitFailed, "serve", "--config", path)
	clitest.WantContains(t, stderr, "listen.trusted_proxies[0]")
}
