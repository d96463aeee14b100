package auditcmd

import (
	"testing"

	"signet/cmd/signet/internal/clitest"
)

func TestTokensFitsTerminal(t *testing.T) {
	newAuditFixture(t, unhashedLog).writeLogs()

	screen := signet.RunOnTerminal(t, 60, "", clitest.ExitOK, "audit", "tokens", "--records", "records*", "--by", "client")

	clitest.WantContains(t, screen, "replicas: signet-1", "auditor.replicas")
	clitest.WantNotCut(t, screen, 60)
}
