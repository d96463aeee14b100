package auditcmd

import (
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

func TestReportWarnsAboutExtension(t *testing.T) {
	newAuditFixture(t, unhashedLog).writeLogs()
	for flags, c := range map[string]struct{ warning, start string }{
		"report.csv":               {"report.csv will contain HTML, the default format; for CSV, add --format csv", "<!DOCTYPE"},
		"report.JSON":              {"add --format json", "<!DOCTYPE"},
		"report.pdf":               {"report.pdf will contain HTML, the default format; for a PDF, name the file .html and print the page", "<!DOCTYPE"},
		"report.html":              {"", "<!DOCTYPE"},
		"report.csv --format html": {"", "<!DOCTYPE"},
		"report.csv --format csv":  {"", "period,"},
	} {
		args := strings.Fields("audit report --records records* --vault-log=audit.log --out " + flags)
		_, stderr := signet.Run(t, clitest.ExitOK, args...)
		if strings.Contains(stderr, "warning:") != (c.warning != "") || !strings.Contains(stderr, c.warning) {
			t.Errorf("%s: got stderr %q, want the warning %q", flags, stderr, c.warning)
		}
		if got := string(testutil.ReadFile(t, args[6])); !strings.HasPrefix(got, c.start) {
			t.Errorf("%s: got %.20q, want %q", flags, got, c.start)
		}
	}
}
