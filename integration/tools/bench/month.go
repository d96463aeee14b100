package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// A monthResult holds the auditor's cost on a sample of a busy deployment's logs.
type monthResult struct {
	Logs *sharedLogs `json:"logs"`
	Runs []auditRun  `json:"runs"` // the first is the baseline
}

// benchMonth writes logs that cover span, then times the auditor and decompression alone.
func benchMonth(ctx context.Context, span time.Duration, progress io.Writer) (*monthResult, error) {
	dir, err := os.MkdirTemp("", "signet-bench-month-")
	if err != nil {
		return nil, fmt.Errorf("creating a temporary directory: %w", err)
	}
	defer os.RemoveAll(dir) //nolint:errcheck // best-effort cleanup
	if err := writeAuditConfig(dir); err != nil {
		return nil, err
	}
	_, _ = fmt.Fprintf(progress, "writing %v of a shared Vault's audit log and matching issuance records ...\n", span)
	logs, err := writeSharedLogs(dir, span)
	if err != nil {
		return nil, err
	}
	flags := []string{"--config", filepath.Join(dir, configFile), "--vault-log", logs.paths[0]}
	for _, path := range logs.paths[1:] {
		flags = append(flags, "--records", path)
	}
	r := &monthResult{Logs: logs, Runs: []auditRun{
		{Name: "gzip -t", args: slices.Concat([]string{"gzip", "-t"}, logs.paths)},
		{Name: "signet audit reconcile", args: slices.Concat([]string{"bin/signet", "audit", "reconcile"}, flags)},
		{Name: "signet audit report", args: slices.Concat([]string{"bin/signet", "audit", "report", "--format", "json"}, flags)},
	}}
	return r, measureInRounds(ctx, r.Runs, progress)
}

// print writes the results as a table, with their extrapolation to a day and a month.
func (r *monthResult) print(out io.Writer) error {
	perDay := 24 / r.Logs.Span.Hours()
	perMonth := 30 * perDay
	w := newTable(out, 0)
	_, _ = fmt.Fprintf(w, "\n%d tokens per second on a shared Vault\t%v\ta day (extrapolated)\t30 days (extrapolated)\tCPU\tpeak memory\ttime vs. gzip\t\n",
		sharedTokensPerSecond, r.Logs.Span)
	printSize := func(name string, bytes int64) {
		gb := float64(bytes) / 1e9
		_, _ = fmt.Fprintf(w, "%s\t%.3f GB\t%.1f GB\t%.0f GB\t\t\t\t\n", name, gb, gb*perDay, gb*perMonth)
	}
	printSize("both logs", r.Logs.Bytes)
	printSize("both logs, gzipped", r.Logs.GzipBytes)
	for i := range r.Runs {
		run := &r.Runs[i]
		_, _ = fmt.Fprintf(w, "%s\t%.1fs (%.1f-%.1f)\t%.1f min\t%.0f min\t%.1fs\t%d MB\t%.2f\t\n",
			run.Name, run.Wall.Seconds(), run.Fastest.Seconds(), run.Slowest.Seconds(),
			run.Wall.Minutes()*perDay, run.Wall.Minutes()*perMonth,
			run.CPU.Seconds(), run.Peak>>20, run.Wall.Seconds()/r.Runs[0].Wall.Seconds())
	}
	return w.Flush()
}
