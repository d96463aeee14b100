package auditcmd

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/testutil"
)

// march returns an hour of a day in March 2026.
func march(day, hour int) time.Time { return time.Date(2026, 3, day, hour, 0, 0, 0, time.UTC) }

var never = march(9999, 0)

// A collector is an auditFixture whose logs are stored by day, as its auditor section says.
type collector struct {
	*auditFixture

	chunks    []*chunk
	byArrival bool // date the files as rsyslog does, not as Fluent Bit

	written map[[2]string]time.Time // when a path first had a text
}

// A chunk holds some lines of one log.
type chunk struct {
	file, text  string
	at, arrives time.Time
}

// newCollector returns the logs of a replica that was installed at 10:00 on March 1. Until lastDay,
// it issues a token at each noon, and just before and after each midnight.
func newCollector(t *testing.T, lastDay int) *collector {
	t.Helper()
	c := &collector{auditFixture: newAuditFixture(t, unhashedLog), written: map[[2]string]time.Time{}}
	c.appendTo("signet.yaml", `auditor:
  vault_log: logs/*/%Y%m%d/vault.*
  records: logs/*/%Y%m%d/signet.*
  accept: accepted
  results: results
  since: 2026-03-01T10:00:00Z
`)

	c.vaultLog.Reset()
	c.now, c.records = march(1, 10), recordstest.Chain{Replica: "signet-1"}
	c.addRecord(audit.Record{Event: audit.EventStart})
	times := []time.Time{c.now}
	for day := 1; day <= lastDay; day++ {
		times = append(times, march(day, 12), march(day, 24).Add(-5*time.Second), march(day, 24).Add(5*time.Second))
	}

	for i, at := range times {
		c.now = at
		c.issue(i)
		c.chunks = append(c.chunks, &chunk{"signet.host", c.records.Text(), at, at}, &chunk{"vault.active", c.vaultLog.String(), at, at})
		c.records.Lines = nil
		c.vaultLog.Reset()
	}

	return c
}

func (c *collector) appendTo(name, text string) {
	old, _ := os.ReadFile(name) // may not exist yet
	c.writeFile(name, string(old)+text)
}

func (c *collector) configure(old, replacement string) {
	c.writeFile("signet.yaml", strings.Replace(string(testutil.ReadFile(c.t, "signet.yaml")), old, replacement, 1))
}

func (c *collector) accept(name, id, reason string) {
	c.appendTo("accepted", fmt.Sprintf("# accepted by %s\n%s, %s\n", name, id, reason))
}

// forge adds a signature without a record, and returns its request ID and its lines.
func (c *collector) forge(at time.Time) (id string, lines *chunk) {
	c.now = at
	c.signUnrecorded("forged")
	lines = &chunk{"vault.active", c.vaultLog.String(), at, at}
	c.chunks = append(c.chunks, lines)
	c.vaultLog.Reset()
	return vaultlogtest.ID(c.requests), lines
}

// delay sets the arrival of some lines in the files whose names start with prefix.
func (c *collector) delay(prefix string, from, to, arrives time.Time) {
	for _, lines := range c.chunks {
		if strings.HasPrefix(lines.file, prefix) && !lines.at.Before(from) && lines.at.Before(to) {
			lines.arrives = arrives
		}
	}
}

// deliver replaces the files with the lines that have arrived by now. A file that does not
// change keeps its modification time.
func (c *collector) deliver(now time.Time) {
	c.t.Helper()
	slices.SortStableFunc(c.chunks, func(a, b *chunk) int { return cmp.Or(a.arrives.Compare(b.arrives), a.at.Compare(b.at)) })
	files := map[string]string{}
	for _, lines := range c.chunks {
		date := lines.at
		if c.byArrival {
			date = lines.arrives
		}
		if !lines.arrives.After(now) {
			files[date.Format("logs/recent/20060102/")+lines.file] += lines.text
		}
	}
	c.must(os.RemoveAll("logs"))
	for path, text := range files {
		c.must(os.MkdirAll(filepath.Dir(path), 0o700))
		c.writeFile(path, text)
		version := [2]string{path, text}
		c.written[version] = cmp.Or(c.written[version], time.Now())
		c.must(os.Chtimes(path, time.Time{}, c.written[version]))
	}
}

func (c *collector) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// audit runs `signet audit LINE`, and returns its stderr and stdout.
func (c *collector) audit(wantCode int, line string) string {
	c.t.Helper()
	stdout, stderr := signet.Run(c.t, wantCode, strings.Fields("audit "+line)...)
	return stderr + stdout
}

// interrupt is like audit, but calls do with the output so far when that first contains marker.
func (c *collector) interrupt(wantCode int, line, marker string, do func(output string)) string {
	c.t.Helper()
	out := &watchedOutput{marker: marker, do: do}
	if code := signet.Exec(c.t.Context(), strings.Fields("audit "+line), out, out); code != wantCode || out.do != nil {
		c.t.Fatalf("got exit code %d, want %d and %q:\n%s", code, wantCode, marker, out)
	}
	return out.String()
}

type watchedOutput struct {
	testutil.LogBuffer

	marker string
	do     func(string)
}

func (w *watchedOutput) Write(b []byte) (int, error) {
	if do := w.do; do != nil && strings.Contains(string(b), w.marker) {
		w.do = nil
		do(w.String())
	}
	return w.LogBuffer.Write(b)
}

func wantAbsent(t *testing.T, text, part string) {
	t.Helper()
	if strings.Contains(text, part) {
		t.Errorf("got %q in:\n%s", part, text)
	}
}
