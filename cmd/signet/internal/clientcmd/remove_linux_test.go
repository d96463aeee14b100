package clientcmd

import (
	"strings"
	"testing"

	"signet/clients"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

func TestRemoveClientPrompts(t *testing.T) {
	t.Parallel()
	f := newClientsFixture(t, map[string]string{"shop.yaml": ordersFile})
	f.recordUse(t, "orders", clients.SecretName(ordersHash), "10.0.3.7")
	for _, c := range []struct {
		input string
		code  int
	}{{"no\n", clitest.ExitFailed}, {"yes\n", clitest.ExitOK}} {
		screen := signet.RunOnTerminal(t, 100, c.input, c.code, "client", "remove", "orders", "--file", f.file("shop.yaml"))
		beforePrompt, _, prompted := strings.Cut(screen, "Remove client orders? Type yes")
		removed := f.read(t, "shop.yaml") != ordersFile
		if !prompted {
			t.Fatalf("answer %q: got no prompt:\n%s", c.input, screen)
		}
		clitest.WantContains(t, beforePrompt, "from 10.0.3.7")
		expect.Equal(t, "removed after "+strings.TrimSpace(c.input), removed, c.code == clitest.ExitOK)
	}
}

func TestRemoveClientSaysDryRunOnce(t *testing.T) {
	t.Parallel()
	f := newClientsFixture(t, map[string]string{"shop.yaml": ordersFile})
	screen := signet.RunOnTerminal(t, 100, "", clitest.ExitOK, "client", "remove", "orders", "--dry-run", "--file", f.file("shop.yaml"))
	if n := strings.Count(screen, "Dry run"); n != 1 {
		t.Errorf("got %d lines about the dry run, want 1:\n%s", n, screen)
	}
}
