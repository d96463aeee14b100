package auditcmd

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/cmd/signet/internal/clitest"
	"signet/config"
)

const (
	march2To4   = " --since 2026-03-02 --until 2026-03-05"
	checkReport = "report --reconcile --format json"
)

// at runs do with a fake clock.
func (c *collector) at(now time.Time, do func()) {
	outer := c.t
	defer func() { c.t = outer }()
	synctest.Test(outer, func(t *testing.T) {
		c.t = t
		time.Sleep(time.Until(now)) // advances the fake clock
		do()
	})
}

func TestCommandsSelectTheirDays(t *testing.T) {
	c := newCollector(t, 24)
	c.deliver(march(25, 3))
	reading := func(log, first, last string) string {
		return "auditor." + log + ": reading 2026-03-" + first + " to 2026-03-" + last + "\n"
	}
	c.at(march(25, 3), func() {
		for line, want := range map[string]string{
			"reconcile": reading("vault_log", "23", "25") + reading("records", "17", "25"),
			checkReport + " --since 2026-03-12 --until 2026-03-21": reading("vault_log", "11", "23") + reading("records", "03", "23"),
			"reconcile --since 2026-03-15":                         reading("records", "04", "25"),
			"tokens --since 2026-03-12 --until 2026-03-13":         reading("records", "11", "15") + "3 tokens",
			"tokens --jti jti-1":                                   reading("records", "01", "25") + "1 signing attempt",
		} {
			clitest.WantContains(t, c.audit(clitest.ExitOK, line), want)
		}
		clitest.WantContains(t, c.audit(clitest.ExitOK, "reconcile"), "no findings from 2026-03-24 00:00:00 to 2026-03-25 00:00:00 UTC")
	})
}

func TestFlagsReplaceAuditorSettings(t *testing.T) {
	c := newCollector(t, 4)
	id, _ := c.forge(march(3, 5))
	c.accept("Ann", id, "a drill")
	c.deliver(march(5, 3))
	c.audit(clitest.ExitOK, "reconcile"+march2To4)
	c.audit(clitest.ExitFound, "reconcile --accept "+os.DevNull+march2To4)

	c.configure("vault_log: logs", "vault_log: nowhere")
	c.audit(clitest.ExitFailed, "tokens"+march2To4)
	clitest.WantContains(t, c.audit(clitest.ExitFailed, "reconcile"+march2To4), "auditor.vault_log matches no file", "nowhere/*/20260302/vault.*")
	c.configure("records: logs", "records: nowhere")
	c.audit(clitest.ExitOK, "reconcile --vault-log logs/*/*/vault.* --records logs/*/*/signet.*"+march2To4)
}

// The replica signs only every twelve hours, so the logs do not show that no line is missing.
func TestDayWithoutFiles(t *testing.T) {
	c := newCollector(t, 4)
	c.byArrival = true
	c.delay("", march(3, 0), march(4, 0), march(4, 0)) // no chain is broken
	c.deliver(march(5, 3))
	clitest.WantContains(t, c.audit(clitest.ExitFailed, "reconcile"+march2To4), "gap:2026-03-03T00:00-12:00")
	clitest.WantContains(t, c.audit(clitest.ExitFailed, "tokens"+march2To4), "files are missing for 2026-03-03;")
}

func TestMonthOfInstallationSaysWhatToType(t *testing.T) {
	c := newCollector(t, 4)
	c.deliver(march(5, 3))
	out := c.audit(clitest.ExitFailed, "report --reconcile --out report.html --since 2026-02-20 --until 2026-03-05")
	wantAbsent(t, out, "files are missing")
	advice := regexp.MustCompile(`installed only then, use (--since \S+ --until \S+)`).FindStringSubmatch(out)
	if advice == nil {
		t.Fatalf("no advice in:\n%s", out)
	}
	c.audit(clitest.ExitOK, checkReport+" "+advice[1])
}

func TestFilesAreSelectedAgainAfterArchiving(t *testing.T) {
	c := newCollector(t, 4)
	moveFiles := func(string) { c.must(os.Rename("logs/recent", "logs/archive")) }
	c.at(march(5, 3), func() {
		for line, result := range map[string]string{
			"reconcile":                 "no findings",
			checkReport + march2To4:     `"sources"`,
			"tokens -o csv" + march2To4: "time,jti",
			"days --until 2026-03-02":   "1 clean",
		} {
			c.deliver(time.Now())
			out := c.interrupt(clitest.ExitOK, line, "auditor.vault_log: reading", moveFiles)
			if !strings.Contains(out, "starting again") || strings.Count(out, result) != 1 {
				t.Errorf("%s: want a second attempt and one result, got:\n%s", line, out)
			}
		}
	})
}

func TestConsumedInputIsNotReadAgain(t *testing.T) {
	s, reads := auditSources{records: []string{"-"}}, 0
	err := s.retryIfArchived(New(), func() (selection, error) {
		reads++
		return selection{found: []string{"moved"}}, os.ErrNotExist
	})
	if err == nil || reads != 1 {
		t.Errorf("got %v after %d reads", err, reads)
	}
}

func TestBreakFailsOnlyTheReportsThatItConcerns(t *testing.T) {
	c := newCollector(t, 6)
	c.delay("", march(3, 13), march(4, 2), never)
	c.deliver(march(7, 3))
	const before, after = " --since 2026-03-02 --until 2026-03-03", " --since 2026-03-05 --until 2026-03-07"
	for _, period := range []string{before, after} {
		clitest.WantContains(t, c.audit(clitest.ExitOK, checkReport+period), "Outside the reporting period, the hash chain is broken in 1 place")
	}
	for _, flags := range []string{
		" --since 2026-03-02 --until 2026-03-04",
		" --since 2026-03-04 --until 2026-03-06",
		after + " --records logs/*/*/signet.*",
	} {
		clitest.WantContains(t, c.audit(clitest.ExitFound, checkReport+flags), "the record chain is broken")
	}
}

// A user who names a log's files expects all of them to be checked, not only yesterday's.
func TestFlagForOneLogLeavesPeriodUnbounded(t *testing.T) {
	c := newCollector(t, 4)
	c.forge(march(2, 5))
	c.deliver(march(5, 3))
	c.at(march(5, 3), func() {
		c.audit(clitest.ExitFound, "reconcile --vault-log logs/*/*/vault.*")
		c.audit(clitest.ExitFound, "reconcile --records logs/*/*/signet.*")
	})
}

func TestPatternWithoutFilesIsAnError(t *testing.T) {
	c := newCollector(t, 4)
	c.deliver(march(5, 3))
	c.configure("records: logs", "records: nowhere")
	for _, line := range []string{checkReport + march2To4, "tokens" + march2To4, "trace jti-1"} {
		clitest.WantContains(t, c.audit(clitest.ExitFailed, line), "auditor.records matches no file")
	}
}

func TestAuditDeviceSetting(t *testing.T) {
	for flags, want := range map[string]string{"": "configured", "--audit-device file": "file"} {
		t.Run(want, func(t *testing.T) {
			var o comparisonOptions
			cmd := New()
			o.addRuleFlags(cmd.Flags())
			if err := cmd.ParseFlags(strings.Fields(flags)); err != nil {
				t.Fatal(err)
			}
			o.loadDefaults(cmd, &config.Config{Auditor: &config.Auditor{AuditDevice: "configured"}})
			if o.device != want {
				t.Errorf("got the device %q, want %q", o.device, want)
			}
		})
	}
}

func TestReportCannotReconcileWithoutVaultLog(t *testing.T) {
	c := newCollector(t, 0)
	c.configure("vault_log:", "# vault_log:")
	c.writeFile("api.log", "")
	clitest.WantContains(t, c.audit(clitest.ExitUsage, "report --format json --seen api.log"), "requires --vault-log")
}
