package auditcmd

import (
	"strings"
	"testing"

	"signet/admin/auditor/trace"
	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
	"signet/internal/finding"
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

func TestBriefTraceHidesNothingUnusual(t *testing.T) {
	const pointer = "(see the warnings above)\n"
	same := trace.Claim{Name: "client", Token: "shop", Record: "shop"}
	altered := trace.Claim{Name: "subject", Token: "user:admin", Record: "user:alice"}
	for name, c := range map[string]struct {
		report trace.Report
		want   string
	}{
		"same claims":   {trace.Report{Claims: []trace.Claim{same, same}}, "All 2 compared claims are the same"},
		"altered claim": {trace.Report{Claims: []trace.Claim{same, altered}}, "DIFFERENT"},
		"warning":       {trace.Report{Notes: finding.Notes{{Text: "signed twice", NeedsAction: true}}}, pointer},
		"bypass":        {trace.Report{Bypasses: []trace.Bypass{{}}}, pointer},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			table := cli.NewTable(&out)

			writeTrace(table, &c.report, true)
			if err := table.Flush(); err != nil {
				t.Fatal(err)
			}

			clitest.WantContains(t, out.String(), c.want)
		})
	}
}

func TestOnlyTimeClaimsAreReformatted(t *testing.T) {
	const value = "2026-03-01T12:00:00Z"
	expect.Equal(t, "expires", formatClaim(trace.Claim{Name: "expires"}, value), "2026-03-01 12:00:00 UTC")
	expect.Equal(t, "subject", formatClaim(trace.Claim{Name: "subject"}, value), value)
}
