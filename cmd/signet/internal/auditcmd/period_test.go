package auditcmd

import (
	"strings"
	"testing"
	"time"

	"signet/cmd/signet/internal/clitest"
)

func TestMonthPeriod(t *testing.T) {
	t.Parallel()
	now := time.Date(2027, 3, 1, 0, 30, 0, 0, time.FixedZone("", 2*60*60)) // still February in UTC

	for name, c := range map[string]struct{ month, since, until, want string }{
		"past month":       {month: "2026-11", want: "2026-11-01T00:00:00Z 2026-12-01T00:00:00Z"},
		"December":         {month: "2026-12", want: "2026-12-01T00:00:00Z 2027-01-01T00:00:00Z"},
		"leap year":        {month: "2024-02", want: "2024-02-01T00:00:00Z 2024-03-01T00:00:00Z"},
		"current month":    {month: "2027-02", want: "2027-02-01T00:00:00Z 2027-02-28T22:30:00Z"},
		"future month":     {month: "2027-03", want: "--month 2027-03 has not begun: the current month in UTC is 2027-02"},
		"with --since":     {month: "2026-11", since: "2026-11-02", want: "use either --month"},
		"with --until":     {month: "2026-11", until: "2026-11-02", want: "use either --month"},
		"empty":            {want: "such as 2026-11"},
		"date":             {month: "2026-11-01", want: "such as 2026-11"},
		"thirteenth month": {month: "2026-13", want: "such as 2026-11"},
		"zero time":        {month: "0001-01", want: "such as 2026-11"},
	} {
		o := periodOptions{since: c.since, until: c.until}
		err := o.month.Set(c.month)
		if err == nil {
			err = o.parsePeriod(now)
		}

		got := o.span.From.Format(time.RFC3339) + " " + o.span.To.Format(time.RFC3339)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// The fixture covers one minute of March 2026. Each command must find the month
// inconclusive, and must succeed with the flags that it suggests.
func TestMonthBeyondTheEvidence(t *testing.T) {
	f := newAuditFixture(t, unhashedLog)
	f.writeLogs()
	const fits = "--since 2026-03-01T12:00:00Z --until 2026-03-01T12:00:50Z"
	for _, command := range []string{
		"tokens",
		"reconcile --vault-log audit.log",
		"report --vault-log audit.log --format json",
	} {
		args := strings.Fields("audit " + command + " --records records*")
		stdout, stderr := signet.Run(t, clitest.ExitFailed, append(args, "--month", "2026-03")...)
		clitest.WantContains(t, stdout+stderr, "does not cover 2026-04-01 00:00:00", "if Signet was installed", fits)
		signet.Run(t, clitest.ExitOK, append(args, strings.Fields(fits)...)...)
		signet.Run(t, clitest.ExitUsage, append(args, "--month=")...)
	}
}
