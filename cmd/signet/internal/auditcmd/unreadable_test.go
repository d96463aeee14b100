package auditcmd

import (
	"os"
	"strings"
	"testing"
	"time"

	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
)

// addUnreadable adds a directory beside logs/recent. A link to itself stands in for a denied
// permission, which would not stop root.
func (c *collector) addUnreadable(name string) { c.must(os.Symlink(name, "logs/"+name)) }

const (
	auditMarch1 = "days --until 2026-03-02"
	march1      = " --since 2026-03-01T10:00:00Z --until 2026-03-02"
)

func TestUnreadableDirectoryLeavesNoDayClean(t *testing.T) {
	c := newCollector(t, 1)
	c.deliver(march(2, 3))
	c.addUnreadable("lost+found")
	c.audit(clitest.ExitOK, "reconcile"+march1)

	c.addUnreadable(".snapshots")
	for _, line := range []string{"reconcile" + march1, checkReport + march1} {
		stdout, _ := signet.Run(t, clitest.ExitFailed, strings.Fields("audit "+line)...)
		clitest.WantContains(t, stdout, "cannot search logs/.snapshots")
	}
	c.accept("Ann", dayID(c.audit(clitest.ExitFailed, auditMarch1), 1), "only the snapshots")

	// The acceptance must not cover a directory that it did not show.
	c.addUnreadable("node2")
	stdout, _ := signet.Run(t, clitest.ExitFailed, strings.Fields("audit "+auditMarch1)...)
	clitest.WantContains(t, stdout, "open: inconclusive", "logs/.snapshots", "logs/node2")
	wantAbsent(t, stdout, "lost+found")
}

func TestUnreadableDirectoryStopsNoCommand(t *testing.T) {
	c := newCollector(t, 1)
	id, _ := c.forge(march(1, 15))
	c.deliver(march(2, 3))
	c.addUnreadable(".snapshots")
	const warning = "cannot search logs/.snapshots"
	clitest.WantContains(t, c.audit(clitest.ExitFound, auditMarch1), id, warning)
	clitest.WantContains(t, c.audit(clitest.ExitFailed, "tokens"+march1), "jti-1", warning)
	clitest.WantContains(t, c.audit(clitest.ExitOK, "trace jti-1"), "SIGNED", warning)
}

func TestOnlyNodeIsUnreadable(t *testing.T) {
	c := newCollector(t, 0)
	c.must(os.Mkdir("logs", 0o700))
	c.addUnreadable("node1")
	stdout, _ := signet.Run(t, clitest.ExitFailed, strings.Fields("audit "+auditMarch1)...)
	clitest.WantContains(t, stdout, "neither log was examined", "cannot search logs/node1")
}

func TestUndatedDamageCountsUntilItsFileLastChanged(t *testing.T) {
	for name, text := range map[string]string{"cut line": `{"auth":{"a` + "\n", "NUL bytes": "\x00\x00"} {
		t.Run(name, func(t *testing.T) {
			const standby = "logs/recent/20260302/vault.standby"
			c := newCollector(t, 3)
			c.deliver(march(4, 3))
			c.writeFile(standby, text)
			c.must(os.Chtimes(standby, time.Time{}, march(2, 15)))

			out := c.audit(clitest.ExitFailed, "days --all --until 2026-03-04")
			clitest.WantContains(t, out, "damaged_log", "2026-03-02 open", "2026-03-03 clean")
		})
	}
}

// A standby's file may have no request about Signet, and may begin with a late line.
func TestOtherTeamsEntriesDateDamage(t *testing.T) {
	c := newCollector(t, 2)
	c.byArrival = true
	for _, at := range []time.Time{march(1, 11), march(2, 14), march(2, 16)} {
		c.must(c.log.Request(vaultlogtest.Request{Time: at, Path: "kv/a", Requester: otherIdentity}))
		c.chunks = append(c.chunks, &chunk{"vault.other", c.vaultLog.String(), at, at})
		c.vaultLog.Reset()
	}
	c.delay("vault.other", march(1, 0), march(2, 0), march(2, 1))
	c.chunks = append(c.chunks, &chunk{"vault.other", `{"auth":{"a` + "\n", march(2, 15), march(2, 15)})

	clitest.WantContains(t, c.night(3, clitest.ExitFailed, "clean open"), "damaged_log")
}

func TestPatternInFlagWarnsOfUnreadableDirectory(t *testing.T) {
	c := newCollector(t, 1)
	c.deliver(march(2, 3))
	c.addUnreadable("private")

	out := c.audit(clitest.ExitOK, "reconcile --vault-log logs/*/*/vault.* --records logs/*/*/signet.*"+march1)
	clitest.WantContains(t, out, "warning: --vault-log: cannot search logs/private", "warning: --records: cannot search")
}

func TestEachFileWithUndatedDamageCounts(t *testing.T) {
	c := newCollector(t, 3)
	c.deliver(march(4, 3))
	for _, day := range []int{2, 3} {
		standby := march(day, 0).Format("logs/recent/20060102/vault.standby")
		c.writeFile(standby, `{"auth":{"a`+"\n")
		c.must(os.Chtimes(standby, time.Time{}, march(day, 15)))
	}

	out := c.audit(clitest.ExitFailed, "reconcile --all --since 2026-03-03 --until 2026-03-04")
	clitest.WantContains(t, out, "20260303/vault.standby")
}

func TestUndatedDamageOnStdinCounts(t *testing.T) {
	c := newCollector(t, 2)
	c.deliver(march(3, 3))
	setStdin(t, `{"auth":{"a`+"\n")

	out := c.audit(clitest.ExitFailed, "reconcile --vault-log - --vault-log logs/*/*/vault.* --since 2026-03-02 --until 2026-03-03")
	clitest.WantContains(t, out, "damaged_log")
}

// Truncating a file under its writer leaves a hole at the start, which can be of any length.
func TestFirstEntryDatesDamageBeforeIt(t *testing.T) {
	const cutLine = `{"auth":{"a` + "\n"
	hole := strings.Repeat("\x00", 1<<20)
	for name, tc := range map[string]struct {
		damage   string
		path     string
		entry    time.Time
		wantCode int
	}{
		"short, before the period": {cutLine, "kv/a", march(1, 11), clitest.ExitOK},
		"only a hole":              {hole, "kv/a", march(1, 11), clitest.ExitOK},
		"long, before the period":  {hole + cutLine, "transit/keys/es", march(1, 11), clitest.ExitOK},
		"long, in the period":      {hole + cutLine, "transit/keys/es", march(2, 11), clitest.ExitFailed},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCollector(t, 2)
			c.deliver(march(3, 3))
			for _, at := range []time.Time{tc.entry, march(2, 13)} {
				c.must(c.log.Request(vaultlogtest.Request{Time: at, Operation: "read", Path: tc.path, Requester: otherIdentity}))
			}
			c.writeFile("logs/recent/20260302/vault.standby", tc.damage+c.vaultLog.String())

			c.audit(tc.wantCode, "reconcile --since 2026-03-02 --until 2026-03-03")
		})
	}
}
