package auditcmd

import (
	"testing"

	"signet/cmd/signet/internal/clitest"
)

func TestOpenDayTurnsTheVerdictRed(t *testing.T) {
	c := newCollector(t, 2)
	c.forgeAs(manualToken("root"), march(2, 15))
	c.night(3, clitest.ExitFound, "clean open")

	screen := signet.RunInColor(t, 80, "", clitest.ExitFound, "audit", "days", "--until", "2026-03-03")

	clitest.WantContains(t, screen, "\x1b[1;31m2 days since ")
}
