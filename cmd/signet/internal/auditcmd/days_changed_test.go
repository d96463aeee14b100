package auditcmd

import (
	"os"
	"strings"
	"testing"
	"time"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

// closedDays returns a collector whose job has closed March 1 to 6, so that no later day's run
// reads the files of March 1.
func closedDays(t *testing.T) *collector {
	t.Helper()
	c := newCollector(t, 6)
	c.night(7, clitest.ExitOK, strings.TrimSpace(strings.Repeat("clean ", 6)))
	return c
}

func TestClosedDayIsCheckedAgainIfItsFilesChange(t *testing.T) {
	const active, standby = "logs/recent/20260301/vault.active", "logs/recent/20260301/vault.standby"
	for name, test := range map[string]struct {
		change    func(c *collector, forged string)
		wantCode  int
		wantCheck bool
	}{
		"nothing": {func(*collector, string) {}, clitest.ExitOK, false},
		"archived": {func(c *collector, _ string) {
			c.must(os.Rename(active, active+".gz")) // the content decides how a file is read
			c.must(os.Rename("logs/recent", "logs/archive"))
		}, clitest.ExitOK, false},
		"deleted": {func(c *collector, _ string) { c.must(os.RemoveAll("logs/recent/20260301")) }, clitest.ExitOK, false},
		"an honest copy": {func(c *collector, _ string) {
			c.writeFile(standby, string(testutil.ReadFile(c.t, active)))
		}, clitest.ExitOK, true},
		"a new file": {func(c *collector, forged string) { c.writeFile(standby, forged) }, clitest.ExitFound, true},
		"a new line": {func(c *collector, forged string) { c.appendTo(active, forged) }, clitest.ExitFound, true},
		"a copy that keeps its time": {func(c *collector, forged string) {
			c.writeFile(standby, forged)
			c.must(os.Chtimes(standby, time.Time{}, march(1, 15)))
		}, clitest.ExitFound, true},
		"other records": {func(c *collector, _ string) {
			c.writeFile("logs/recent/20260301/signet.host", "")
		}, clitest.ExitFailed, true},
	} {
		t.Run(name, func(t *testing.T) {
			c := closedDays(t)
			_, lines := c.forge(march(1, 15))
			test.change(c, lines.text)
			out := c.audit(test.wantCode, "days --until 2026-03-07")
			if got := strings.Contains(out, "reconciling 2026-03-01"); got != test.wantCheck {
				t.Errorf("checked again: got %t, want %t:\n%s", got, test.wantCheck, out)
			}
			if test.wantCode == clitest.ExitOK {
				wantAbsent(t, c.audit(clitest.ExitOK, "days --until 2026-03-07"), "reconciling")
			}
		})
	}
}

func TestAcceptedDayIsCheckedAgainAfterRestore(t *testing.T) {
	for name, wantCode := range map[string]int{"honest": clitest.ExitOK, "forged": clitest.ExitFound} {
		t.Run(name, func(t *testing.T) {
			c := newCollector(t, 3)
			if name == "forged" {
				c.forge(march(1, 15))
			}
			c.delay("vault", march(1, 11), march(1, 16), march(5, 0))
			c.accept("Ann", dayID(c.night(4, clitest.ExitFailed, "open clean clean"), 1), "the volume was full")
			c.night(4, clitest.ExitOK, "accepted clean clean")

			c.deliver(march(5, 3))
			clitest.WantContains(t, c.audit(wantCode, "days --until 2026-03-04"), "reconciling 2026-03-01")
		})
	}
}

// A directory that the job cannot list may hold restored lines, but need not.
func TestUnlistableClosedDayFailsOnlyThatRun(t *testing.T) {
	c := closedDays(t)
	c.must(os.Mkdir("logs/archive", 0o700))
	c.must(os.Symlink("20260301", "logs/archive/20260301"))
	clitest.WantContains(t, c.audit(clitest.ExitFailed, "days --until 2026-03-07"), "cannot search logs/archive/20260301", "6 clean")
	c.must(os.RemoveAll("logs/archive"))
	wantAbsent(t, c.audit(clitest.ExitOK, "days --until 2026-03-07"), "reconciling")
}

func TestDaysBeginBeforeFirstRun(t *testing.T) {
	for name, firstRun := range map[string]struct {
		flags string
		code  int
	}{
		"that succeeds": {"", clitest.ExitOK},
		"that fails":    {" --accept missing", clitest.ExitFailed},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCollector(t, 5)
			c.configure("since:", "# since:")
			id, _ := c.forge(march(4, 15))
			c.deliver(march(4, 3))
			clitest.WantContains(t, c.audit(firstRun.code, "days --until 2026-03-04T02:00:00Z"+firstRun.flags), "1 day since 2026-03-03 00:00:00")

			c.night(6, clitest.ExitFound, "clean open clean")
			c.audit(clitest.ExitOK, "accept "+id+byAnn)
			c.night(6, clitest.ExitOK, "clean accepted clean")
		})
	}
}

func TestRemovingSinceReopensNothing(t *testing.T) {
	c := newCollector(t, 1)
	c.night(2, clitest.ExitOK, "clean")
	c.configure("since:", "# since:")
	clitest.WantContains(t, c.night(2, clitest.ExitOK, "clean"), "since 2026-03-01 10:00:00")
}

func TestDaysTakePathsWithoutDates(t *testing.T) {
	c := newCollector(t, 5)
	c.configure("vault_log:", "roles: [signet-issuer]\n  # vault_log:")
	c.configure("records:", "# records:")
	const job = "days --vault-log logs/*/*/vault.* --records logs/*/*/signet.* --until "
	c.deliver(march(4, 3))
	c.audit(clitest.ExitOK, job+"2026-03-04")

	// The records are rotated away before Vault's log, which says nothing about the closed days.
	c.delay("signet", march(1, 0), march(3, 13), never)
	c.deliver(march(5, 3))
	c.audit(clitest.ExitOK, job+"2026-03-05")

	id := c.signOnStandby(otherIdentity, march(4, 15), march(5, 12))
	c.deliver(march(6, 3))
	c.audit(clitest.ExitFound, job+"2026-03-06")
	clitest.WantContains(t, c.audit(clitest.ExitFound, "days --max-days 0 --until 2026-03-06"), id, "4 clean, 0 accepted, 1 open")
}

// The files are newer than the results, as after a copy that did not keep their times.
func TestUpgradeKeepsDaysClosed(t *testing.T) {
	const job = "days --until 2026-03-03"
	c := newCollector(t, 2)
	c.deliver(march(3, 3))
	c.closeAsRelease21(march(1, 10))
	c.closeAsRelease21(march(2, 0))
	for range 2 {
		wantAbsent(t, c.audit(clitest.ExitOK, job), "reconciling")
	}

	_, lines := c.forge(march(1, 15))
	c.writeFile("logs/recent/20260301/vault.standby", lines.text)
	clitest.WantContains(t, c.audit(clitest.ExitFound, job), "reconciling 2026-03-01")
}

// Both logs begin at 10:00 on March 1.
func TestSinceAppliesAfterFirstNightFails(t *testing.T) {
	for name, test := range map[string]struct {
		firstNight int
		before     func(*collector)
		since      string
		wantCode   int
		want       string
	}{
		"installed yesterday": {firstNight: 2, since: "2026-03-01T10:01:00Z", want: "3 days since 2026-03-01 10:01:00"},
		"installed today":     {firstNight: 1, since: "2026-03-01T10:01:00Z", want: "3 days since 2026-03-01 10:01:00"},
		"days are waiting":    {firstNight: 1, since: "2026-03-03T00:00:00Z", want: "2 days since 2026-03-02 00:00:00"},
		"misuse": {
			firstNight: 2, before: func(c *collector) { c.forge(march(1, 15)) },
			since: "2026-03-02T00:00:00Z", wantCode: clitest.ExitFound, want: "3 days since 2026-03-01 00:00:00",
		},
		"another doubt": {
			firstNight: 2, before: func(c *collector) { _, lines := c.forge(march(1, 15)); lines.text = lines.text[:100] + "\n" },
			since: "2026-03-02T00:00:00Z", wantCode: clitest.ExitFailed, want: "3 days since 2026-03-01 00:00:00",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCollector(t, 3)
			c.configure("since: 2026-03-01T10:00:00Z", "# since")
			if test.before != nil {
				test.before(c)
			}
			c.deliver(march(test.firstNight, 13))
			out := c.audit(max(test.wantCode, clitest.ExitFailed), "days --until "+march(test.firstNight, 12).Format(time.RFC3339))
			if got, want := strings.Contains(out, "set auditor.since to 2026-03-01T10:00:00Z"), test.wantCode == clitest.ExitOK; got != want {
				t.Errorf("advises auditor.since: got %t, want %t:\n%s", got, want, out)
			}

			c.configure("# since", "since: "+test.since)
			c.deliver(march(4, 3))
			for range 2 {
				clitest.WantContains(t, c.audit(test.wantCode, "days --until 2026-03-04"), test.want)
			}
		})
	}
}
