package auditcmd

import (
	"os"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

func TestReportFormatFollowsName(t *testing.T) {
	newAuditFixture(t, unhashedLog).writeLogs()
	const command = "audit report --records records* --vault-log=audit.log --out "
	for flags, start := range map[string]string{
		"report.csv":             "period,",
		"report.JSON":            "{",
		"report.html":            "<!DOCTYPE",
		"report.2026-11":         "<!DOCTYPE",
		"page.csv --format html": "<!DOCTYPE",
		"table.txt --format csv": "period,",
	} {
		args := strings.Fields(command + flags)
		signet.Run(t, clitest.ExitOK, args...)
		if got := string(testutil.ReadFile(t, args[6])); !strings.HasPrefix(got, start) {
			t.Errorf("%s: got %.20q, want %q", flags, got, start)
		}
	}

	_, stderr := signet.Run(t, clitest.ExitUsage, strings.Fields(command+"report.pdf")...)
	clitest.WantContains(t, stderr, "name the file .html")
}

func TestReportOutFollowsLink(t *testing.T) {
	newAuditFixture(t, unhashedLog).writeLogs()
	for link, target := range map[string]string{"latest.csv": "november.csv", "log.csv": "audit.log"} {
		if err := os.Symlink(target, link); err != nil {
			t.Fatal(err)
		}
	}
	const command = "audit report --records records* --vault-log=audit.log --format csv --out "

	signet.Run(t, clitest.ExitUsage, strings.Fields(command+"log.csv")...)
	signet.Run(t, clitest.ExitOK, strings.Fields(command+"latest.csv")...)

	clitest.WantContains(t, string(testutil.ReadFile(t, "november.csv")), "period,")
}
