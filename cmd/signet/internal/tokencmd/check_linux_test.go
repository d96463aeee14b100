package tokencmd

import (
	"testing"

	"signet/cmd/signet/internal/clitest"
)

func TestCheckPromptsOnTerminal(t *testing.T) {
	token := newCheckFixture(t).sign("ES256", claims{})
	screen := signet.RunOnTerminal(t, 100, token+"\n", clitest.ExitFailed, "token", "check", "-")
	clitest.WantContains(t, screen, "Paste the token", "only decoded")
}
