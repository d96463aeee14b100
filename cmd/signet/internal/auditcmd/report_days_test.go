package auditcmd

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"signet/auditor/ledger"
	"signet/auditor/reconcile"
	"signet/auditor/report"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestReportShowsDays(t *testing.T) {
	f := newAuditFixture(t, unhashedLog)
	f.writeLogs()
	day := func(n int) time.Time { return f.now.UTC().Truncate(24*time.Hour).AddDate(0, 0, n) }
	resultFile := func(n int) string { return "results/" + day(n).Format(time.DateOnly) + ".json" }
	run := func(code int, format string, flags ...string) string {
		args := []string{"audit", "report", "--records=records*", "--format=" + format, "--since=" + day(-8).Format(time.RFC3339)}
		stdout, _ := signet.Run(t, code, append(args, flags...)...)
		return stdout
	}
	days := func(code int, flags ...string) *report.Days {
		var r struct{ Days *report.Days }
		if err := json.Unmarshal([]byte(run(code, "json", flags...)), &r); err != nil {
			t.Fatal(err)
		}
		return r.Days
	}
	if got := days(clitest.ExitFailed); got != nil {
		t.Errorf("got %+v without auditor.results", got)
	}

	f.writeFile("signet.yaml", fmt.Sprintf("%s\nauditor: {results: results, since: %s}\n", testutil.ReadFile(t, "signet.yaml"), day(-9).Format(time.RFC3339)))
	f.writeFile("results", "not a directory")
	if got := days(clitest.ExitFailed); got.Error == "" {
		t.Errorf("got %+v, want an error", got)
	}
	if err := os.Remove("results"); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir("results", 0o700); err != nil {
		t.Fatal(err)
	}
	forged := []ledger.Finding{{Kind: reconcile.UndeclaredSignature, ID: "forged"}}
	for n, d := range map[int]ledger.Day{
		-9: {State: ledger.Open, Verdict: reconcile.Found, Findings: forged}, // before the period
		-8: {State: ledger.Clean, Verdict: reconcile.Clean},
		-7: {State: ledger.Open, Verdict: reconcile.Clean, Earlier: forged}, // its lines were removed
		-6: {State: ledger.Accepted, Verdict: reconcile.Clean, Acceptances: map[string]ledger.Acceptance{"forged": {By: "ada", Reason: "drill"}}},
	} {
		d.V, d.From, d.Tried, d.Checked = ledger.Version, day(n), day(n+1), day(n+1)
		text, err := json.Marshal(d)
		if err != nil {
			t.Fatal(err)
		}
		f.writeFile(resultFile(n), string(text))
	}
	f.writeFile(resultFile(-5), "{") // and the next day has no result

	got := days(clitest.ExitFound, "--until="+day(-3).Format(time.RFC3339))
	expect.Equal(t, "Clean", got.Clean, 1)
	expect.Equal(t, "Accepted", got.Accepted, 1)
	expect.Equal(t, "Open", got.Open, 3)
	expect.Equal(t, "Misuse", got.Misuse, 1)
	expect.Equal(t, "len(NotClean)", len(got.NotClean), 4)
	clitest.WantContains(t, run(clitest.ExitFound, "html", "--out=report.html"), "Action needed: the nightly audit found possible misuse on 1 day")
	clitest.WantContains(t, string(testutil.ReadFile(t, "report.html")), "Accepted by: ada", resultFile(-5))
	if csv := run(clitest.ExitFound, "csv"); strings.Contains(csv, "drill") {
		t.Errorf("the CSV has the days:\n%s", csv)
	}

	run(clitest.ExitUsage, "json", "--out="+resultFile(-7))
	if entries, err := os.ReadDir("results"); err != nil || len(entries) != 5 {
		t.Errorf("got the results %v (error %v), want the 5 that the test wrote", entries, err)
	}
}

func TestReportShowsNoDaysWithoutResultsSetting(t *testing.T) {
	c := newCollector(t, 4)
	c.deliver(march(5, 3))
	c.configure("results:", "# results:")
	wantAbsent(t, c.audit(clitest.ExitOK, checkReport+march2To4), `"not_clean"`)
}

// In both cases, the logs themselves are clean by the time of the report.
func TestAcceptedDayShowsWhatItFound(t *testing.T) {
	for name, test := range map[string]struct {
		damage func(c *collector) (undo func())
		want   []string
	}{
		"restored gap": {
			damage: func(c *collector) func() {
				c.delay("signet", march(2, 11), march(2, 13), never)
				return func() { c.delay("signet", march(2, 11), march(2, 13), march(2, 13)) }
			},
			want: []string{"still in Vault's log, and now has a record", "could NOT be checked"},
		},
		"deleted forgery": {
			damage: func(c *collector) func() {
				lines := c.forgeAs(manualToken("root"), march(2, 15))
				return func() { lines.arrives = never }
			},
			want: []string{"a root token", "GONE from Vault's log"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCollector(t, 2)
			undo := test.damage(c)
			id := dayID(c.night(3, clitest.ExitFound, "clean open"), 2)

			undo()
			c.accept("Ann", id, "an outage")
			list := c.night(3, clitest.ExitOK, "clean accepted")

			clitest.WantContains(t, list, test.want...)
			clitest.WantContains(t, c.reportOfMarch2(clitest.ExitOK), test.want...)
		})
	}
}

// The logs of March 2 are clean, so only the day's result can fail the report.
func TestOpenDayFailsTheReport(t *testing.T) {
	forged := []ledger.Finding{{Kind: reconcile.UndeclaredSignature, ID: "forged"}}
	accepted := map[string]ledger.Acceptance{"forged": {By: "Ann", Reason: "a drill"}}
	for name, test := range map[string]struct {
		day  ledger.Day
		code int
	}{
		"misuse":          {ledger.Day{State: ledger.Open, Verdict: reconcile.Clean, Earlier: forged}, clitest.ExitFound},
		"inconclusive":    {ledger.Day{State: ledger.Open, Verdict: reconcile.Inconclusive}, clitest.ExitFailed},
		"failed":          {ledger.Day{State: ledger.Open, Error: "killed"}, clitest.ExitFailed},
		"not checked yet": {ledger.Day{State: ledger.Open}, clitest.ExitOK},
		"accepted":        {ledger.Day{State: ledger.Accepted, Verdict: reconcile.Clean, Acceptances: accepted}, clitest.ExitOK},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCollector(t, 2)
			c.deliver(march(3, 3))
			test.day.V, test.day.From, test.day.Checked = ledger.Version, march(2, 0), march(3, 2)
			text, err := json.Marshal(test.day)
			c.must(err)
			c.must(os.MkdirAll("results", 0o700))
			c.writeFile("results/2026-03-02.json", string(text))

			c.reportOfMarch2(test.code)
		})
	}
}
