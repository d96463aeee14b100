package keyscmd

import (
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
)

func TestConfirmationNamesBothNamespaces(t *testing.T) {
	f, _ := newNamespaceFixture(t)
	for question, args := range map[string][]string{"Apply this plan?": {"keys", "rotate"}, "This cannot be undone.": {"keys", "revoke", "--all"}} {
		output := signet.RunOnTerminal(t, 200, "no\n", clitest.ExitFailed, append(args, "--config", f.Config)...)
		clitest.WantContains(t, strings.Join(strings.Fields(output), " "), bothNamespaces+". "+question)
	}
}
