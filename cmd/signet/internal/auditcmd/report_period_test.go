package auditcmd

import (
	"strings"
	"testing"
	"time"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

// The logs cover a minute of March 2026. Without reconciliation, the exit code stays 0.
func TestReportOfPartlyCoveredMonth(t *testing.T) {
	newAuditFixture(t, unhashedLog).writeLogs()
	for _, flags := range []string{"--vault-log audit.log", ""} {
		_, stderr := signet.Run(t, clitest.ExitFailed, strings.Fields("audit report --records records* --month 2026-03 --out report.html "+flags)...)
		const remedy = "--until 2026-03-01T12:0"
		clitest.WantContains(t, stderr, remedy)
		clitest.WantContains(t, string(testutil.ReadFile(t, "report.html")),
			"<title>Signet audit report: 2026-03-01 to 2026-03-31<", "Not proven: the evidence covers only part of the period", remedy)
	}
}

func TestReportNamesUnfinishedMonth(t *testing.T) {
	newAuditFixture(t, unhashedLog).writeLogs()
	const note = "has not ended, so the report ends at"
	args := strings.Fields("audit report --records records* --out report.html --month")
	_, stderr := signet.Run(t, clitest.ExitFailed, append(args, time.Now().UTC().Format(monthLayout))...)
	clitest.WantContains(t, stderr, note)
	if _, stderr := signet.Run(t, clitest.ExitFailed, append(args, "2026-03")...); strings.Contains(stderr, note) {
		t.Errorf("got %q for a past month", stderr)
	}
}
