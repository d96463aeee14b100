package auditing_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/integration"
	"signet/testutil/filetest"
)

// night is a time that is judged by itself, with what the auditor gets of it.
type night struct {
	*insider

	begin   time.Time
	config  string                  // the text of the auditor's signet.yaml
	editLog func(log string) string // nil = Vault's log is as it was written
	flags   []string

	secondDevice string // an audit device whose log is given too; "" = none
}

// nightCase is what happens in a night, and what `signet audit reconcile` must say.
type nightCase struct {
	name          string
	before, after func(t *testing.T, n *night) // outside the judged time; may be nil
	act           func(t *testing.T, n *night)
	kinds         []string // of all findings
	says          string   // a part of a finding's message or of a note
}

const exitNotProven = 1

// TestLongNights judges one night after the other of the same Vault and the same two replicas, so that each log also has all
// earlier nights. No finding may accuse anybody but the insider.
func TestLongNights(t *testing.T) {
	integration.OnlyOn(t, integration.Process) // in a container, Vault would log another address
	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			slow := times
			slow.RefreshInterval = time.Second // the log is read for each night, so it must stay short
			slow.PublishDelay, slow.RetireMargin = time.Minute, time.Minute
			stack := integration.New(t, &integration.Options{Replicas: 2, Audit: true, InitFlags: initFlags, Times: &slow, LogLevel: "error", Raft: true, RetryOn503: true})
			a := newAuditor(t, stack)
			a.wantClean(t, "the first night")
			for _, c := range slices.Concat(honestNights, misusedNights, lastNights) {
				a.judgeNight(t, &c)
			}
		})
	}
}

func (a *auditor) judgeNight(t *testing.T, c *nightCase) {
	t.Helper()
	n := &night{insider: newInsider(a.stack, insiderAddress), config: string(filetest.Read(t, a.config))}
	if c.before != nil {
		c.before(t, n)
	}
	n.begin = time.Now()
	workAfterwards(t, a.stack)
	c.act(t, n)
	workAfterwards(t, a.stack)

	log := a.copyLog(t) // before the records, so that the records declare all signatures in this copy
	if n.editLog != nil {
		filetest.Write(t, log, n.editLog(string(filetest.Read(t, log))))
	}
	if n.secondDevice != "" {
		secondLog := filepath.Join(t.TempDir(), n.secondDevice+".log")
		copyLines(t, n.deviceLog(n.secondDevice), secondLog) // before the records too
		n.flags = append(n.flags, "--vault-log", secondLog)
	}
	tonight := *a
	tonight.config = n.writeConfig(t)
	got, exitCode := tonight.reconcile(t, log, a.copyRecords(t), append(n.flags, "--since", n.begin.Format(time.RFC3339Nano))...)
	c.check(t, &got, exitCode)
	if c.after != nil {
		c.after(t, n)
	}
}

// writeConfig writes the auditor's signet.yaml beside the credentials that it names.
func (n *night) writeConfig(t *testing.T) (path string) {
	t.Helper()
	path = filepath.Join(filepath.Dir(n.stack.Config(0)), "tonight.yaml")
	filetest.Write(t, path, n.config)
	return path
}

func (c *nightCase) check(t *testing.T, got *comparison, exitCode int) {
	t.Helper()
	var kinds []string
	said := fmt.Sprint(got.Summary["notes"])
	wantExit := exitClean
	for _, f := range got.Findings {
		kinds = append(kinds, f.Kind)
		said += "\n" + f.Message
		if f.Kind == "not_judged" {
			wantExit = max(wantExit, exitNotProven)
			continue
		}
		wantExit = exitFound
		if f.Who.RemoteAddress != "" && f.Who.RemoteAddress != insiderAddress || strings.Contains(f.Who.Host, innocentHost) {
			t.Errorf("%s: it accuses somebody else: %+v", c.name, f)
		}
	}
	kinds = slices.Compact(kinds)
	if !slices.Equal(kinds, c.kinds) || exitCode != wantExit || !strings.Contains(said, c.says) {
		t.Errorf("%s: exit code %d and %q, want %q and the text %q in:\n%s", c.name, exitCode, kinds, c.kinds, c.says, said)
	}
	t.Logf("%s: exit code %d %v", c.name, exitCode, kinds)
}

// TestRetiredReplica: the only replica has stopped for good, and a thief signs by its secret id. The records of another
// replica show that none of its own can still be on the way.
func TestRetiredReplica(t *testing.T) {
	integration.OnlyOn(t, integration.Process)
	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			stack := integration.New(t, &integration.Options{Audit: true, InitFlags: initFlags, Times: &times, LogLevel: "error"})
			a := newAuditor(t, stack)
			stack.Signet(0).Stop(t)
			passTime(t, time.Second) // Vault's log tells logins by one secret id apart by their second
			i := newInsider(stack, insiderAddress)
			i.sign(t, i.logIn(t), "retired")
			later := &recordstest.Chain{Replica: "later"}
			later.Add(time.Now().Add(2*time.Hour), audit.Record{Event: audit.EventStart})
			i.write(t, later)
			got, exitCode := a.reconcile(t, a.copyLog(t), append(a.copyRecords(t), i.records...))
			(&nightCase{name: "two hours later", kinds: []string{"undeclared_signature"}}).check(t, &got, exitCode)
		})
	}
}
