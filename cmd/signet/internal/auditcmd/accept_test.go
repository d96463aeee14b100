package auditcmd

import (
	"strings"
	"testing"
	"time"

	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
)

func TestMistakesInAcceptFileAreNamed(t *testing.T) {
	c := newCollector(t, 4)
	first, _ := c.forge(march(2, 5))
	second, _ := c.forge(march(2, 6))
	c.deliver(march(5, 3))
	c.writeFile("accepted", "# accepted by Ann\n"+first+", planned")
	c.accept("Bob", second, "a drill")
	c.accept("Cy", first+" "+second, "a drill")
	c.accept("Cy", "jti:of-another-day", "a drill")
	for _, line := range []string{"reconcile" + march2To4, checkReport + march2To4, "days --until 2026-03-03"} {
		code := clitest.ExitOK
		if strings.HasPrefix(line, "days") { // last, because the open day then fails the report
			code = clitest.ExitFound
		}
		out := c.audit(code, line)
		clitest.WantContains(t, out, "accepted:2: the IDs below this line have no approver", "accepted:5: the line has several IDs")
		wantAbsent(t, out, "accepted:7")
		wantAbsent(t, out, "a drill (Ann)")
		if strings.Count(out, "accepted:2:") != 1 {
			t.Errorf("%s repeats a note:\n%s", line, out)
		}
	}
}

func TestAcceptingIsSuggestedOnlyWhereItWorks(t *testing.T) {
	f := newAuditFixture(t, unhashedLog)
	logged := f.vaultLog.Len()
	f.issue(5)
	f.vaultLog.Truncate(logged)
	f.now = f.now.Add(20 * time.Second)
	f.issue(6)
	stdout, _ := f.reconcile(clitest.ExitFound, "--all")
	clitest.WantContains(t, stdout, "unsigned_record: 1", "(cannot be accepted")
	wantAbsent(t, stdout, "--accept")

	f.writeFile("accepted", vaultlogtest.ID(f.requests-1))
	stdout, _ = f.reconcile(clitest.ExitOK, "--accept", "accepted", "--since", f.now.Format(time.RFC3339))
	clitest.WantContains(t, stdout, "1 event of type unsigned_record") // nor outside the period

	f.signUnrecorded("forged")
	stdout, _ = f.reconcile(clitest.ExitFound)
	clitest.WantContains(t, stdout, "add its ID to the --accept file")
}
