package auditcmd

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"signet/auditor/ledger"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

// newStall returns a collector whose records of ten minutes on March 1 arrive after the night's run.
func newStall(t *testing.T) *collector {
	t.Helper()
	c := newCollector(t, 0)
	c.issueBetween(march(1, 11), march(1, 11).Add(20*time.Minute))
	c.issueBetween(march(2, 0).Add(-5*time.Second), march(2, 0).Add(time.Minute))
	c.delay("signet", march(1, 11).Add(5*time.Minute), march(1, 11).Add(15*time.Minute), march(2, 9))
	return c
}

// runAt audits March 1 with the lines that have arrived by the given hour of March 2.
func (c *collector) runAt(hour, wantCode int, flags ...string) (stdout string) {
	c.t.Helper()
	c.deliver(march(2, hour))
	stdout, _ = signet.Run(c.t, wantCode, append([]string{"audit", "days", "--until", "2026-03-02"}, flags...)...)
	return stdout
}

func TestDayLeadsWithMissingRecords(t *testing.T) {
	c := newStall(t)
	forged, _ := c.forge(march(1, 11).Add(7 * time.Minute))
	out := c.runAt(3, clitest.ExitFound)
	clitest.WantContains(t, strings.Split(out, "\n")[1], "Likely cause: records of signet-1 are missing between 2026-03-01 11:05:00 and 2026-03-01 11:14:10")
	explained, others, _ := strings.Cut(out, "Other findings:")
	clitest.WantContains(t, explained, "and 11 more of this kind and sender")
	clitest.WantContains(t, others, forged, "broken_chain")

	var stored struct{ Days []ledger.Day }
	out = c.runAt(3, clitest.ExitFound, "--max-days", "0", "-o", "json")
	clitest.WantContains(t, out, `"likely_cause":`)
	c.must(json.Unmarshal([]byte(out), &stored))
	if got := stored.Days[0].Findings; len(got) != 14 {
		t.Errorf("got %d findings as JSON, want all 14: %+v", len(got), got)
	}
}

func TestCleanNowSaysWhatItChecked(t *testing.T) {
	const allThere = "all 12 requests are still in Vault's log, and now have records"
	c := newStall(t)
	c.runAt(3, clitest.ExitFound)
	out := c.runAt(10, clitest.ExitFound)
	clitest.WantContains(t, out, "open: clean now", allThere, "could NOT be checked (broken_chain): late or restored records explain this kind, so confirm")
	clitest.WantContains(t, c.runAt(10, clitest.ExitFound, "--max-days", "0"), allThere)
	c.accept("Ann", dayID(out, 1), "the shipper was down")
	c.runAt(10, clitest.ExitOK)
}

func TestRemovedRequestIsNamed(t *testing.T) {
	for name, test := range map[string]struct {
		edit func(lines string) string
		want string
	}{
		"removed":       {func(string) string { return "" }, "GONE from Vault's log"},
		"cut to a stub": {func(lines string) string { return lines[:40] + "\n" }, "GONE from Vault's log"},
		"edited to look rejected": {func(lines string) string {
			return strings.Replace(lines, `"type":"response"`, `"error":"permission denied","type":"response"`, 1)
		}, "still in Vault's log, but WITHOUT a record"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newStall(t)
			id, lines := c.forge(march(1, 11).Add(7 * time.Minute))
			c.runAt(3, clitest.ExitFound)
			lines.text = test.edit(lines.text)
			out := c.runAt(10, clitest.ExitFound)
			want := "1 of 13 requests are " + test.want + ", such as " + id
			clitest.WantContains(t, out, want)
			wantAbsent(t, out, "now have records")
			clitest.WantContains(t, c.audit(clitest.ExitOK, "accept "+dayID(out, 1)+" --by Ann --reason drill"), want)
		})
	}
}

// A failed run has looked for nothing, so it must not just drop an earlier warning.
func TestFailedRunSaysThatNothingWasChecked(t *testing.T) {
	c := newStall(t)
	_, lines := c.forge(march(1, 12))
	c.runAt(3, clitest.ExitFound)
	lines.arrives = never
	clitest.WantContains(t, c.runAt(4, clitest.ExitFound), "GONE")
	c.chunks = append(c.chunks, &chunk{"vault.xz", "\xfd7zXZ\x00", march(1, 12), march(2, 5)})
	clitest.WantContains(t, c.runAt(5, clitest.ExitFound), "NOT checked")
}

func TestLostRecordsLeadToTheirRestoration(t *testing.T) {
	c := newCollector(t, 0)
	c.identity.Host, c.identity.SecretID = "app1", "2026-03-01T09:00:00Z"
	c.issueBetween(march(1, 11), march(1, 12))
	c.issueBetween(march(2, 0).Add(-5*time.Second), march(2, 0).Add(time.Minute))
	c.delay("signet", march(1, 11).Add(5*time.Minute), march(1, 11).Add(30*time.Minute), march(2, 9))

	advice, _, _ := strings.Cut(c.runAt(3, clitest.ExitFound), "signet audit accept")
	clitest.WantContains(t, advice, "First restore any lost lines (docs/operate/alerts.md#signetreconcilefailed)")
	c.audit(clitest.ExitFound, "report --reconcile --out report.html"+march1)
	for _, out := range []string{c.audit(clitest.ExitFound, "reconcile"+march1), string(testutil.ReadFile(t, "report.html"))} {
		_, rest, _ := strings.Cut(out, "first restore them")
		clitest.WantContains(t, rest, "secret-id revoke")
	}

	list := c.runAt(10, clitest.ExitFound)
	for _, out := range []string{list, c.audit(clitest.ExitOK, "accept "+dayID(list, 1)+byAnn)} {
		clitest.WantContains(t, out, "30 requests now have records", "    broken_chain")
		if n := strings.Count(out, "undeclared_signature"); n != 1 {
			t.Errorf("got %d lines about signatures, want 1:\n%s", n, out)
		}
	}
	c.runAt(10, clitest.ExitOK)
	c.audit(clitest.ExitOK, checkReport+march1)
}
