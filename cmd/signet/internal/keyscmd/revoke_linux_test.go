package keyscmd

import (
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
	"signet/vaultkeys/vaulttest"
)

func TestOnlyFinishedRevocationIsGreen(t *testing.T) {
	const green, warning = "\x1b[32m", "\x1b[1;35m"
	for name, c := range map[string]struct {
		exportable bool
		redisError string
		code       int
		color      string
	}{
		"finished":      {code: clitest.ExitOK, color: green},
		"exportable":    {exportable: true, code: clitest.ExitOK, color: warning},
		"without Redis": {redisError: "ERR unavailable", code: clitest.ExitFailed, color: warning},
	} {
		t.Run(name, func(t *testing.T) {
			f := newKeysFixture(t)
			f.Vault.SetFlags("es", vaulttest.KeyFlags{Exportable: c.exportable})
			f.Redis.SetError(c.redisError)

			screen := signet.RunInColor(t, 80, "", c.code, "keys", "revoke", "--all", "--yes", "--config", f.Config)

			clitest.WantContains(t, screen, c.color+"Ring es: the revoked versions")
		})
	}
}

// Vault forgets the public key, so it must be on the screen even if the command dies midway.
func TestTerminalGetsPublicKeyBeforeItsRemoval(t *testing.T) {
	f := newKeysFixture(t)
	f.deny("transit/keys/es/config") // the write that would remove the key

	screen := signet.RunOnTerminal(t, 80, "", clitest.ExitFailed, "keys", "revoke", "--all", "--yes", "--config", f.Config)

	expect.Equal(t, "public keys", strings.Count(screen, "\n"+`{"use":"sig"`), 1)
}

func TestRedirectedLogGetsPublicKey(t *testing.T) {
	_, terminal := clitest.OpenTerminal(t)
	t.Cleanup(func() { _ = terminal.Close() })
	clitest.SetWidth(t, terminal, 80)

	var log strings.Builder
	code := signet.Exec(t.Context(), []string{"keys", "revoke", "--all", "--yes", "--config", newKeysFixture(t).Config}, terminal, &log)

	expect.Equal(t, "exit code", code, clitest.ExitOK)
	clitest.WantContains(t, log.String(), "public_key=")
}

// The incident procedure tells the operator to save the output.
func TestRedirectedOutputNamesEachWrite(t *testing.T) {
	_, terminal := clitest.OpenTerminal(t)
	t.Cleanup(func() { _ = terminal.Close() })
	clitest.SetWidth(t, terminal, 80)

	var out strings.Builder
	code := signet.Exec(t.Context(), []string{"keys", "revoke", "--all", "--yes", "--config", newKeysFixture(t).Config}, &out, terminal)

	expect.Equal(t, "exit code", code, clitest.ExitOK)
	clitest.WantContains(t, out.String(), ". transit/keys/es/config", "SIGNS FROM")
}
