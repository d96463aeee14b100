package auditcmd

import (
	"strings"
	"testing"

	"signet/admin/auditor/trace"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestTraceEndsWithItsVerdictOnATerminal(t *testing.T) {
	f := newTraceFixture(t, unhashedLog)
	token := testutil.TempFile(t, "token.jwt", f.token)

	screen := signet.RunOnTerminal(t, 80, "", clitest.ExitOK, "audit", "trace", token, "--vault-log", f.logPath, "--records", f.recordPath)

	clitest.WantNotCut(t, screen, 80)
	clitest.WantContains(t, screen[strings.LastIndex(screen, "\n\n"):], "\nSIGNED: Vault signed the token")
}

func TestOnlyTimeClaimsAreReformatted(t *testing.T) {
	const value = "2026-03-01T12:00:00Z"
	expect.Equal(t, "expires", formatClaim(trace.Claim{Name: "expires"}, value), "2026-03-01 12:00:00 UTC")
	expect.Equal(t, "subject", formatClaim(trace.Claim{Name: "subject"}, value), value)
}
