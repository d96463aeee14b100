package sessionscmd

import (
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

func TestRevokeDryRunSaysSoOnTerminal(t *testing.T) {
	incomplete := newChain()
	incomplete.Add(time.Now().Add(-time.Minute), audit.Record{Event: audit.EventLost, Count: 1})
	for name, c := range map[string]struct {
		flags []string
		code  int
	}{
		"client":               {[]string{"--client", "login"}, clitest.ExitOK},
		"fails after its plan": {[]string{"--since", "1h", "--from-records", testutil.TempFile(t, "records", incomplete.Text())}, clitest.ExitFailed},
	} {
		t.Run(name, func(t *testing.T) {
			args := append([]string{"sessions", "revoke", "--dry-run", "--config", newSessionsFixture(t).config}, c.flags...)
			screen := signet.RunOnTerminal(t, 100, "", c.code, args...)
			if plan, _, found := strings.Cut(screen, "Dry run: no changes were made.\n"); !found || plan == "" {
				t.Errorf("want a plan, and then a line about the dry run:\n%s", screen)
			}
		})
	}
}
