package sessionscmd

import (
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/vaultkeys/vaulttest"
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

func TestRevokeAllWarnsAboutExportableKeyBeforehand(t *testing.T) {
	d := clitest.NewDeployment(t)
	d.Vault.SetFlags("signet-refresh", vaulttest.KeyFlags{Exportable: true})

	_, stderr := signet.Run(t, clitest.ExitOK, "sessions", "revoke-all", "--config", d.Config, "--dry-run")
	clitest.WantContains(t, stderr, "no user can log in", "new name", "exportable")

	screen := signet.RunOnTerminal(t, 100, "all\n", clitest.ExitOK, "sessions", "revoke-all", "--config", d.Config)
	beforePrompt, _, _ := strings.Cut(screen, "Type all to continue")
	clitest.WantContains(t, beforePrompt, "no user can log in")
	wantVersions(t, d.Vault, "signet-refresh", 2, 2)
}
