package auditcmd

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/auditor/ledger"
	"signet/auditor/logmerge"
	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

func TestTokensChecksThatListIsComplete(t *testing.T) {
	c := newCollector(t, 4)
	c.appendTo("signet.yaml", "  replicas: [signet-1, added-later]\n")
	id, _ := c.forge(march(3, 5)) // as by a replica whose records have not arrived
	c.deliver(march(5, 3))

	clitest.WantContains(t, c.audit(clitest.ExitFailed, "tokens"+march2To4), "jti-4", "tokens may be missing", "cause: ")
	wantAbsent(t, c.audit(clitest.ExitOK, "tokens --since 2026-03-02 --until 2026-03-03"), "added-later")
	c.audit(clitest.ExitOK, "tokens --records logs/*/*/signet.*"+march2To4)

	// An acceptance closes the day, but does not bring the records back.
	c.accept("Ann", id, "the host burned down")
	clitest.WantContains(t, c.audit(clitest.ExitFailed, "tokens"+march2To4), "tokens may be missing", id)
	c.configure(", added-later", "")
	c.night(5, clitest.ExitOK, "clean clean accepted clean")
	clitest.WantContains(t, c.audit(clitest.ExitFailed, "tokens"+march2To4), "tokens may be missing", id)
}

// Signet did not issue what a root token signed.
func TestTokensPassesAcceptedOutsideSigner(t *testing.T) {
	c := newCollector(t, 4)
	c.forgeAs(manualToken("root"), march(3, 5))
	c.deliver(march(5, 3))
	c.audit(clitest.ExitFailed, "tokens"+march2To4)

	c.accept("Ann", vaultlogtest.ID(c.requests), "a drill")
	c.audit(clitest.ExitOK, "tokens"+march2To4)
}

// runOther adds the files of a second replica and a second Vault node, with one token on March 3.
func (c *collector) runOther(recordsArrive, logArrives time.Time) {
	c.runOtherAt(march(3, 5), recordsArrive, logArrives)
}

func (c *collector) runOtherAt(at, recordsArrive, logArrives time.Time) {
	c.now, c.records = at, recordstest.Chain{Replica: "signet-2"}
	c.addRecord(audit.Record{Event: audit.EventStart})
	c.issue(99)
	c.addRecord(audit.Record{Event: audit.EventStop})
	c.chunks = append(c.chunks,
		&chunk{"signet.other", c.records.Text(), c.now, recordsArrive},
		&chunk{"vault.other", c.vaultLog.String(), c.now, logArrives})
}

func TestTokensNoticesRecordsDeletedFromClosedDay(t *testing.T) {
	c := newCollector(t, 4)
	c.runOther(march(3, 5), march(3, 5))
	c.night(5, clitest.ExitOK, "clean clean clean clean")
	clitest.WantContains(t, c.audit(clitest.ExitOK, "tokens"+march2To4), "jti-99")

	for _, file := range []string{"signet.other", "vault.other"} {
		c.must(os.Remove("logs/recent/20260303/" + file))
		clitest.WantContains(t, c.audit(clitest.ExitFailed, "tokens"+march2To4), "2026-03-03 had 4 tokens", "now have 3")
		c.audit(clitest.ExitOK, "tokens --since 2026-03-02 --until 2026-03-03")
	}
}

func TestTokensDoesNotRelyOnChangedDay(t *testing.T) {
	c := newCollector(t, 4)
	c.runOther(never, march(5, 4))
	c.night(5, clitest.ExitOK, "clean clean clean clean")

	c.deliver(march(5, 4))

	clitest.WantContains(t, c.audit(clitest.ExitFailed, "tokens"+march2To4), "tokens may be missing")
}

func TestTokensReliesOnClosedDays(t *testing.T) {
	c := newCollector(t, 4)
	c.night(5, clitest.ExitOK, "clean clean clean clean")
	wantAbsent(t, c.audit(clitest.ExitOK, "tokens"+march2To4), "auditor.vault_log")
}

// Lines that arrive before the reconciliation are listed, because it vouches for them.
func TestTokensListsWhatWasReconciled(t *testing.T) {
	for name, closeDays := range map[string]bool{"no closed day": false, "after closed days": true} {
		t.Run(name, func(t *testing.T) {
			c := newCollector(t, 6)
			if closeDays {
				c.night(3, clitest.ExitOK, "clean clean")
			}
			c.runOtherAt(march(6, 5), march(7, 4), march(6, 5))
			c.deliver(march(7, 3))

			out := c.interrupt(clitest.ExitOK, "tokens --since 2026-03-02 --until 2026-03-07", "auditor.vault_log", func(string) { c.deliver(march(7, 5)) })

			expect.Equal(t, "rows of the late token", strings.Count(out, "jti-99 "), 1)
			expect.Equal(t, "rows", strings.Count(out, "jti-"), 16)
			clitest.WantContains(t, out, "16 tokens")
		})
	}
}

func TestTokensReportsBreakInReconciledRecords(t *testing.T) {
	c := newCollector(t, 4)
	c.delay("signet", march(2, 11), march(2, 13), never)
	c.deliver(march(5, 3))

	clitest.WantContains(t, c.audit(clitest.ExitFound, "tokens"+march2To4), "the record chain is broken in 1 place")
}

func TestTokensListsWithoutVaultLog(t *testing.T) {
	c := newCollector(t, 4)
	c.delay("vault", march(1, 0), never, never)
	c.deliver(march(5, 3))

	out := c.audit(clitest.ExitFailed, "tokens --since 2026-03-02 --until 2026-03-03")

	clitest.WantContains(t, out, "3 tokens", "tokens may be missing: auditor.vault_log")
	expect.Equal(t, "rows", strings.Count(out, "jti-"), 3)
}

func TestCompareDays(t *testing.T) {
	t.Parallel()
	coverage := func(onMarch2 int) *logmerge.Coverage {
		replica := records.Replica{Span: logscan.Span{From: march(1, 10), To: march(4, 0)}, Tokens: map[time.Time]int{march(2, 0): onMarch2}}
		return new(logmerge.NewCoverage(logscan.Span{}, []records.Replica{replica}))
	}

	for name, c := range map[string]struct {
		from, to time.Time
		listed   int
		lacks    bool
	}{
		"same tokens":       {to: march(3, 0), listed: 2},
		"no start":          {to: march(3, 0), listed: 1, lacks: true},
		"start in that day": {from: march(2, 5), to: march(3, 0), listed: 1, lacks: true},
		"earlier days":      {to: march(2, 0), listed: 1},
		"open part":         {from: march(2, 5), to: march(2, 5), listed: 1},
	} {
		expect.Equal(t, name, compareDays(coverage(c.listed), coverage(2), c.from, c.to) != nil, c.lacks)
	}
}

func TestOutsideDays(t *testing.T) {
	t.Parallel()
	days := []*ledger.Day{{From: march(1, 10)}, {From: march(3, 0)}, {From: march(4, 0)}}
	second, rest := logscan.Span{From: march(2, 0), To: march(3, 0)}, logscan.Span{From: march(5, 0)}

	for name, c := range map[string]struct {
		period logscan.Span
		first  time.Time
		days   []*ledger.Day
		want   []logscan.Span
	}{
		"within closed days":         {period: logscan.Span{From: march(3, 5), To: march(4, 5)}, days: days[1:]},
		"to the end of a closed day": {period: logscan.Span{From: march(3, 0), To: march(5, 0)}, days: days[1:]},
		"within an open day":         {period: second, want: []logscan.Span{second}},
		"no period":                  {first: march(1, 10), days: days, want: []logscan.Span{second, rest}},
		"older records":              {first: march(1, 9), days: days, want: []logscan.Span{{To: march(1, 10)}, second, rest}},
		"newer records":              {first: march(6, 0), want: []logscan.Span{{}}},
	} {
		expect.Equal(t, name, outsideDays(c.period, c.first, c.days), c.want)
	}
}

func TestTokensDoesNotRelyOnOlderRelease(t *testing.T) {
	c := newShutdown(t, march(3, 2))
	c.deliver(march(3, 3))
	c.closeAsRelease21(lateEvening)
	clitest.WantContains(t, c.audit(clitest.ExitFailed, "tokens"+lastMinutes), noReplica)

	c.audit(clitest.ExitOK, "days --until 2026-03-03")
	clitest.WantContains(t, c.audit(clitest.ExitFailed, "tokens"+lastMinutes), noReplica)
}

func TestTokensNamesPeriodThatVaultLogCovers(t *testing.T) {
	now := time.Now().UTC()
	c := newUncheckedDayFrom(t, now.Add(-10*time.Minute))
	c.issueBetween(c.now, now)
	c.issueBetween(now, now.Add(time.Second))
	c.delay("vault", now.Add(-90*time.Second), never, never)
	c.deliver(now)

	out := c.audit(clitest.ExitFailed, "tokens --since 9m")

	flags := regexp.MustCompile(`--since \S+Z --until \S+Z`).FindString(out)
	if flags == "" {
		t.Fatalf("got no period in:\n%s", out)
	}
	c.audit(clitest.ExitOK, "tokens "+flags)
}
