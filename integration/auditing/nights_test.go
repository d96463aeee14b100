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

// A nightlyRun holds the inputs to one run of a nightly reconciliation job.
type night struct {
	*insider

	begin   time.Time
	config  string                  // contents of the auditor's signet.yaml
	editLog func(log string) string // optional; alters Vault's audit log
	flags   []string

	secondDevice string // optional; another audit device whose log is included
}

// A nightlyCase describes the events that one nightly run covers and the output expected
// from `signet audit reconcile`.
type nightCase struct {
	name          string
	before, after func(t *testing.T, n *night) // optional; run outside the reconciled period
	act           func(t *testing.T, n *night)
	kinds         []string // expected finding kinds
	wantText      string   // expected substring of a finding or note
}

const exitInconclusive = 1

// TestLongNightlyReconciliation simulates a series of nightly reconciliations on one
// deployment, so the log for each run also contains the events of all earlier runs. No
// finding may implicate anyone but the insider.
func TestLongNightlyReconciliation(t *testing.T) {
	integration.OnlyOn(t, integration.Process) // in a container, Vault would log a different address
	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			slow := times
			slow.RefreshInterval = time.Second // keep the log short, because every run rereads it
			slow.PublishDelay, slow.RetireMargin = time.Minute, time.Minute
			stack := integration.New(t, &integration.Options{Replicas: 2, Audit: true, InitFlags: initFlags, Times: &slow, LogLevel: "error", Raft: true, RetryOn503: true})
			a := newAuditor(t, stack)
			a.wantClean(t, "initial run")
			for _, c := range slices.Concat(benignNights, misuseNights, lastNights) {
				a.runNight(t, &c)
			}
		})
	}
}

func (a *auditor) runNight(t *testing.T, c *nightCase) {
	t.Helper()
	n := &night{insider: newInsider(a.stack, insiderAddress), config: string(filetest.Read(t, a.config))}
	if c.before != nil {
		c.before(t, n)
	}
	n.begin = time.Now()
	issueAtEachReplica(t, a.stack)
	c.act(t, n)
	issueAtEachReplica(t, a.stack)

	log := a.copyLog(t) // copy the log first, so that the records cover every signature in it
	if n.editLog != nil {
		filetest.Write(t, log, n.editLog(string(filetest.Read(t, log))))
	}
	if n.secondDevice != "" {
		secondLog := filepath.Join(t.TempDir(), n.secondDevice+".log")
		copyLines(t, n.deviceLog(n.secondDevice), secondLog) // this log must also be copied before the records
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

// writeConfig writes the auditor's signet.yaml next to the credential files that it references.
func (n *night) writeConfig(t *testing.T) (path string) {
	t.Helper()
	path = filepath.Join(filepath.Dir(n.stack.Config(0)), "nightly.yaml")
	filetest.Write(t, path, n.config)
	return path
}

func (c *nightCase) check(t *testing.T, got *reconcileOutput, exitCode int) {
	t.Helper()
	var kinds []string
	output := fmt.Sprint(got.Summary["notes"])
	wantExit := exitClean
	for _, f := range got.Findings {
		kinds = append(kinds, f.Kind)
		output += "\n" + f.Message
		if f.Kind == "not_judged" {
			wantExit = max(wantExit, exitInconclusive)
			continue
		}
		wantExit = exitFound
		if f.Who.RemoteAddress != "" && f.Who.RemoteAddress != insiderAddress || strings.Contains(f.Who.Host, innocentHost) {
			t.Errorf("%s: finding implicates someone else: %+v", c.name, f)
		}
	}
	kinds = slices.Compact(kinds)
	if !slices.Equal(kinds, c.kinds) || exitCode != wantExit || !strings.Contains(output, c.wantText) {
		t.Errorf("%s: got exit code %d and findings %q, want findings %q and the text %q in:\n%s", c.name, exitCode, kinds, c.kinds, c.wantText, output)
	}
	t.Logf("%s: exit code %d %v", c.name, exitCode, kinds)
}

// TestRetiredReplica has an attacker sign with the SecretID of a decommissioned replica.
// Later records from another replica show that the retired replica's records cannot still
// be in transit, so the signature must be reported as a finding.
func TestRetiredReplica(t *testing.T) {
	integration.OnlyOn(t, integration.Process)
	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			stack := integration.New(t, &integration.Options{Audit: true, InitFlags: initFlags, Times: &times, LogLevel: "error"})
			a := newAuditor(t, stack)
			stack.Signet(0).Stop(t)
			// Logins that use the same SecretID can be distinguished only if they happen in
			// different seconds.
			waitElapsed(t, time.Second)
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
