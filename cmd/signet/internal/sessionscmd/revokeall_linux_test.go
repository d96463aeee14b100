package sessionscmd

import (
	"testing"

	"signet/cmd/signet/internal/clitest"
)

func TestRevokeAllNeedsConfirmation(t *testing.T) {
	for name, c := range map[string]struct {
		input         string
		code, version int
	}{
		"confirmed":    {input: "all\n", code: clitest.ExitOK, version: 2},
		"another word": {input: "yes\n", code: clitest.ExitFailed, version: 1},
		"no input":     {code: clitest.ExitFailed, version: 1},
	} {
		t.Run(name, func(t *testing.T) {
			d := clitest.NewDeployment(t)
			screen := signet.RunOnTerminal(t, 100, c.input, c.code, "sessions", "revoke-all", "--config", d.Config)
			clitest.WantContains(t, screen, "Type all to continue")
			wantVersions(t, d.Vault, "signet-refresh", c.version, c.version)
		})
	}
}
