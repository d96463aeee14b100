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
	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

// A nightlyRun holds the inputs to one run of a nightly reconciliation job.
type nightlyRun struct {
	*insider

	start   time.Time
	config  string                  // contents of the auditor's signet.yaml
	editLog func(log string) string // optional; alters Vault's audit log
	flags   []string

	secondDevice string // optional; another audit device whose log is included
}

// A nightlyCase describes the events covered by one nightly run and the expected output of
// `signet audit reconcile`.
type nightlyCase struct {
	name          string
	before, after func(t *testing.T, n *nightlyRun) // optional; run outside the reconciled period
	act           func(t *testing.T, n *nightlyRun)
	wantKinds     []string // expected finding kinds
	wantText      string   // expected substring of a finding or note
}

const exitInconclusive = 1

// TestLongNightlyReconciliation simulates a series of nightly reconciliations on one
// deployment, so the log for each run also contains the events of all earlier runs. No
// finding may implicate anyone but the insider.
func TestLongNightlyReconciliation(t *testing.T) {
	realtest.Long(t)
	realtest.NeedLinux(t, otherLoopbacks)
	t.Parallel()
	harness.OnlyOn(t, harness.Process) // in a container, Vault would log a different address
	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			stack := harness.New(t, &harness.Options{Replicas: 2, AuditByAPI: true, InitFlags: initFlags, Times: &steadyKeyTimes, LogLevel: "error", Raft: true, RetryOn503: true})
			a := newAuditor(t, stack)
			a.wantClean(t, "initial run")
			for _, c := range slices.Concat(benignCases, misuseCases, irreversibleCases) {
				a.runNightlyCase(t, &c)
			}
		})
	}
}

func (a *auditor) runNightlyCase(t *testing.T, c *nightlyCase) {
	t.Helper()
	n := &nightlyRun{insider: newInsider(a.stack, insiderAddress), config: string(testutil.ReadFile(t, a.config))}
	if c.before != nil {
		c.before(t, n)
	}
	n.start = time.Now()
	issueOnEachReplica(t, a.stack)
	c.act(t, n)
	issueOnEachReplica(t, a.stack)

	log := a.copyLog(t) // copy the log first, so that the records cover every signature in it
	if n.editLog != nil {
		testutil.WriteFile(t, log, n.editLog(string(testutil.ReadFile(t, log))))
	}
	if n.secondDevice != "" {
		secondLog := filepath.Join(t.TempDir(), n.secondDevice+".log")
		copyLines(t, n.deviceLog(n.secondDevice), secondLog) // this log must also be copied before the records
		n.flags = append(n.flags, "--vault-log", secondLog)
	}
	nightlyAuditor := *a
	nightlyAuditor.config = n.writeConfig(t)
	got, exitCode := nightlyAuditor.reconcile(t, log, a.copyRecords(t), append(n.flags, "--since", n.start.Format(time.RFC3339Nano))...)
	c.check(t, &got, exitCode)
	if c.after != nil {
		c.after(t, n)
	}
}

// writeConfig writes the auditor's signet.yaml next to the credential files that it references.
func (n *nightlyRun) writeConfig(t *testing.T) (path string) {
	t.Helper()
	path = filepath.Join(filepath.Dir(n.stack.Config(0)), "nightly.yaml")
	testutil.WriteFile(t, path, n.config)
	return path
}

func (c *nightlyCase) check(t *testing.T, got *reconcileOutput, exitCode int) {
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

		wantExit = exitFindings
		if f.Principal.RemoteAddress != "" && f.Principal.RemoteAddress != insiderAddress || strings.Contains(f.Principal.Host, innocentHost) {
			t.Errorf("%s: finding implicates someone other than the insider: %+v", c.name, f)
		}
	}

	kinds = slices.Compact(kinds)
	if !slices.Equal(kinds, c.wantKinds) {
		t.Errorf("%s: got the findings %q, want %q:\n%s", c.name, kinds, c.wantKinds, output)
	}
	expect.Equal(t, c.name+": exit code", exitCode, wantExit)
	if !strings.Contains(output, c.wantText) {
		t.Errorf("%s: the output lacks %q:\n%s", c.name, c.wantText, output)
	}
	t.Logf("%s: exit code %d %v", c.name, exitCode, kinds)
}

// TestRetiredReplica simulates an attacker who signs using the SecretID of a decommissioned
// replica. Another replica has much later records, so the missing record cannot merely be
// delayed, and the signature must be reported.
func TestRetiredReplica(t *testing.T) {
	realtest.NeedLinux(t, otherLoopbacks)
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			stack := harness.New(t, &harness.Options{Audit: true, InitFlags: initFlags, Times: &steadyKeyTimes, LogLevel: "error"})
			a := newAuditor(t, stack)
			stack.Signet(0).Stop(t)
			i := newInsider(stack, insiderAddress)
			i.sign(t, i.logInLater(t), "retired")
			laterChain := &recordstest.Chain{Replica: "later"}
			laterChain.Add(time.Now().Add(2*time.Hour), audit.Record{Event: audit.EventStart})
			i.write(t, laterChain)
			got, exitCode := a.reconcile(t, a.copyLog(t), append(a.copyRecords(t), i.records...))
			(&nightlyCase{name: "two hours later", wantKinds: []string{"undeclared_signature"}}).check(t, &got, exitCode)
		})
	}
}
