package main

import (
	"strings"
	"testing"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog"
	"signet/testutil/expect"
)

func TestSharedLogsReconcile(t *testing.T) {
	t.Parallel()
	const tokens, canaries = 20 * sharedTokensPerSecond, 2 * sharedReplicas
	logs, err := writeSharedLogs(t.TempDir(), 20*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	if ratio := logs.Bytes / logs.GzipBytes; ratio < 8 || ratio > 20 {
		t.Errorf("gzip shrank the logs %d times, want 8 to 20", ratio)
	}

	log := logscan.Source{Paths: logs.paths[:1]}
	r, err := reconcile.Run(t.Context(), reconcile.Config{Log: log, Records: logscan.Source{Paths: logs.paths[1:]}, Keys: []reconcile.Key{{Name: auditRing}}})
	if err != nil {
		t.Fatal(err)
	}
	if s := &r.Summary; s.Total() != 0 || s.Signatures != tokens+canaries {
		t.Errorf("got %+v, want %d signatures and no findings", s, tokens+canaries)
	}

	own := 0
	stats, err := vaultlog.Scan(t.Context(), log, vaultlog.Filter{}, func(*vaultlog.Entry) error {
		own++
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "Signet's requests", own, tokens+canaries)
	expect.Equal(t, "other requests", stats.Lines/2-own, 3*tokens)
}

func TestMonthIsExtrapolated(t *testing.T) {
	t.Parallel()
	r := monthResult{
		Logs: &sharedLogs{Span: 30 * time.Minute, Bytes: 5e8},
		Runs: []auditRun{{Wall: 4 * time.Second}, {Wall: 5 * time.Second}},
	}
	var out strings.Builder
	if err := r.print(&out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"24.0 GB", "720 GB", "4.0 min", "120 min", "1.25"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the table lacks %q:\n%s", want, out.String())
		}
	}
}
