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
