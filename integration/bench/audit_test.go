package main

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/reconcile"
)

func TestAuditTargets(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		run        auditRun
		wantMissed int
		wantOutput string // substring of the table
	}{
		"exactly on target":   {run: auditRun{Speedup: 10, Peak: 200 << 20}, wantMissed: 0, wantOutput: "10.0"},
		"too slow":            {run: auditRun{Speedup: 9.94, Peak: 1}, wantMissed: 1, wantOutput: ">= 10 times MISSED, <= 200 MB"},
		"too much memory":     {run: auditRun{Speedup: 11, Peak: 200<<20 + 1}, wantMissed: 1, wantOutput: ">= 10 times, <= 200 MB MISSED"},
		"both targets missed": {run: auditRun{Speedup: 1, Peak: 300 << 20}, wantMissed: 2, wantOutput: "300 MB"},
	} {
		c.run.MinSpeedup = minTraceSpeedup
		var out bytes.Buffer
		err := (&auditResult{Runs: []auditRun{{Name: "jq"}, c.run}}).print(&out)
		if n := strings.Count(out.String(), "MISSED"); n != c.wantMissed || !strings.Contains(out.String(), c.wantOutput) {
			t.Errorf("%s: got %d missed targets, want %d and output containing %q:\n%s", name, n, c.wantMissed, c.wantOutput, out.String())
		}
		if errors.Is(err, errMissed) != (c.wantMissed > 0) {
			t.Errorf("%s: got error %v, want errMissed only for a missed target", name, err)
		}
	}
}

// TestMeasure checks that measure reports time and memory for a program that succeeds, and
// that its error for a failing program includes the program's output.
func TestMeasure(t *testing.T) {
	t.Parallel()
	run := auditRun{args: []string{"true"}}
	if err := run.measure(t.Context()); err != nil || run.Wall <= 0 || run.Peak <= 0 {
		t.Errorf("got %+v, %v; want a positive wall time and peak memory", run, err)
	}
	run.args = []string{"cat", "/does/not/exist"}
	if err := run.measure(t.Context()); err == nil || !strings.Contains(err.Error(), "/does/not/exist") {
		t.Errorf("got %v, want an error that names the missing file", err)
	}
}

// Reconciling the generated audit log with the generated issuance records must not produce
// any findings.
func TestGeneratedLogsReconcile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	result, jti, err := writeAudit(dir, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	if result.LogBytes < 1<<20 || result.LogBytes > 1<<21 || result.RecordBytes < 1<<19 || jti == "" {
		t.Errorf("got %+v, want 1 to 2 MB of log, at least 512 KB of records, and a jti", result)
	}
	r, err := reconcile.Run(t.Context(), reconcile.Config{
		Log: logscan.Source{Paths: []string{filepath.Join(dir, logFile)}}, Records: logscan.Source{Paths: []string{filepath.Join(dir, recordsFile)}}, Keys: []reconcile.Key{{Name: auditRing}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if s := &r.Summary; s.Total() != 0 || s.Signatures != result.Signatures || s.Declarations != result.Signatures {
		t.Errorf("got %+v, want %d signatures and no findings", s, result.Signatures)
	}
}
