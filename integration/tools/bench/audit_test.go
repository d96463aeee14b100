package main

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/testutil/expect"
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
	if err := run.measure(t.Context()); err != nil {
		t.Fatalf("measuring a program that succeeds: %v", err)
	}
	if run.Wall <= 0 || run.Peak <= 0 {
		t.Errorf("got wall time %v and peak memory %v, want both positive", run.Wall, run.Peak)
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

	if result.LogBytes < 1<<20 || result.LogBytes > 1<<21 {
		t.Errorf("got %d bytes of log, want 1 to 2 MB", result.LogBytes)
	}
	if result.RecordBytes < 1<<19 {
		t.Errorf("got %d bytes of records, want at least 512 KB", result.RecordBytes)
	}
	if jti == "" {
		t.Error("got no jti")
	}

	r, err := reconcile.Run(t.Context(), reconcile.Config{
		Log: logscan.Source{Paths: []string{filepath.Join(dir, logFile)}}, Records: logscan.Source{Paths: []string{filepath.Join(dir, recordsFile)}}, Keys: []reconcile.Key{{Name: auditRing}},
	})
	if err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "findings", r.Summary.Total(), 0)
	expect.Equal(t, "signatures", r.Summary.Signatures, result.Signatures)
	expect.Equal(t, "intent records", r.Summary.Declarations, result.Signatures)
}
