package auditcmd

import (
	"strings"
	"testing"

	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
)

func TestOpenDayTurnsTheVerdictRed(t *testing.T) {
	c := newCollector(t, 2)
	c.forgeAs(manualToken("root"), march(2, 15))
	c.night(3, clitest.ExitFound, "clean open")

	screen := signet.RunInColor(t, 80, "", clitest.ExitFound, "audit", "days", "--until", "2026-03-03")

	clitest.WantContains(t, screen, "\x1b[1;31m2 days since ")
}

func TestDaysOnATerminalFoldsOnlyProgress(t *testing.T) {
	c := newCollector(t, 2)
	c.configure("01T10:00", "01T08:00")
	c.forgeAs(manualToken("signer"), march(2, 15))
	c.deliver(march(3, 3))
	args := strings.Fields("audit days --until 2026-03-03T02:00:00Z")
	piped, _ := signet.Run(t, clitest.ExitFound, args...)

	screen := signet.RunOnTerminal(t, 80, "", clitest.ExitFound, args...)
	unfolded := signet.RunOnTerminal(t, 80, "", clitest.ExitFound, append(args, "--all")...)

	clitest.WantContains(t, piped, "a manually created Vault token", "note: replica signet-1 at", "the log of issuance records starts")
	for line := range strings.SplitSeq(piped, "\n") {
		wantOnScreen(t, unfolded, line)
		wantOnScreen(t, screen, line)
	}

	progress := []string{"auditor.vault_log: reading", "finished 2026-03-01"}
	wantOffScreen(t, screen, progress...)
	wantOnScreen(t, unfolded, progress...)
	wantOnScreen(t, screen, "reconciling 2026-03-01", "finished 2026-03-02, which is open: possible misuse")
}

func TestLogCannotImitateADay(t *testing.T) {
	const verdict = "2026-03-01 clean"
	c := newCollector(t, 1)
	c.forgeAs(vaultlogtest.Identity{Role: imitation(verdict)}, march(1, 15))
	c.deliver(march(2, 3))

	screen := signet.RunOnTerminal(t, 80, "", clitest.ExitFound, "audit", "days", "--until", "2026-03-02T02:00:00Z")

	wantOffScreen(t, screen, "reconciling") // the only day needs no announcement
	wantOnScreen(t, screen, imitation(verdict))
	wantNoImitation(t, screen, verdict)
}
