package keyscmd

import (
	"regexp"
	"testing"

	"signet/cmd/signet/internal/clitest"
)

func TestListedKIDCanBeRevoked(t *testing.T) {
	f := newKeysFixture(t)
	for _, columns := range []uint16{50, 80, 120, 250} {
		screen := signet.RunOnTerminal(t, columns, "", clitest.ExitOK, "keys", "ls", "--config", f.Config)
		kid := regexp.MustCompile(`\s([\w-]{43})\s`).FindStringSubmatch(screen)
		if kid == nil {
			t.Fatalf("%d columns: no complete kid in:\n%s", columns, screen)
		}
		f.runKeys(t, clitest.ExitOK, []string{"revoke", "--dry-run", "--kid", kid[1]}, "version 1 (active, kid "+kid[1]+")")
	}
}
