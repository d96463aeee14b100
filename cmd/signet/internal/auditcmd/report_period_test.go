package auditcmd

import (
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

// The logs cover a minute of March 2026. Without reconciliation, the exit code stays 0.
func TestReportOfPartlyCoveredMonth(t *testing.T) {
	newAuditFixture(t, unhashedLog).writeLogs()
	for flags, code := range map[string]int{"--vault-log audit.log": clitest.ExitFailed, "": clitest.ExitOK} {
		_, stderr := signet.Run(t, code, strings.Fields("audit report --records records* --month 2026-03 --out report.html "+flags)...)
		const remedy = "--until 2026-03-01T12:0"
		clitest.WantContains(t, stderr, remedy)
		clitest.WantContains(t, string(testutil.ReadFile(t, "report.html")),
			"<title>Signet audit report: 2026-03-01 to 2026-03-31<", "Not proven: the evidence covers only part of the period", remedy)
	}
}
