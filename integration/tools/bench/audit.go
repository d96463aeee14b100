package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// The audit section of the benchmark has targets for the speedup over jq and for peak
// memory. The speedup target for reconcile is low because reconcile also reads the issuance
// records, which are larger than Vault's audit log. Reading the files with mmap would be
// faster, but the process would crash if log rotation truncated a file.
const (
	minTraceSpeedup     = 10.0
	minReconcileSpeedup = 1.0
	maxAuditMemory      = 200 << 20 // bytes
)

// auditRounds is the number of interleaved runs of each program.
const auditRounds = 3

// jqFilter extracts the same signatures from the log as Signet does.
const jqFilter = `select(.type=="response" and (.request.path|startswith("transit/sign/"))) | .request.data.batch_input[] | [.input,.reference] | @tsv`

type auditResult struct {
	LogBytes    int64      `json:"log_bytes"`
	RecordBytes int64      `json:"record_bytes"`
	Signatures  int        `json:"signatures"`
	Runs        []auditRun `json:"runs"`
}

// An auditRun holds the results for one program. Wall and CPU come from the median round,
// and Peak is the maximum over all rounds.
type auditRun struct {
	Name    string        `json:"name"`
	Wall    time.Duration `json:"wall_ns"`
	Fastest time.Duration `json:"wall_fastest_ns"`
	Slowest time.Duration `json:"wall_slowest_ns"`
	CPU     time.Duration `json:"cpu_ns"`
	Peak    int64         `json:"peak_bytes"`
	// Speedup is the program's speed relative to jq. MinSpeedup is the target for Speedup.
	// Both are zero for jq itself.
	Speedup    float64 `json:"times_jq,omitempty"`
	MinSpeedup float64 `json:"times_jq_at_least,omitempty"`

	args []string // the program and its arguments
	// inconclusive is set for a trace that, like jq, reads only Vault's log, and so cannot succeed.
	inconclusive bool
}

// benchAudit writes an unhashed audit log and matching issuance records, then times each
// program.
func benchAudit(ctx context.Context, megabytes int, progress io.Writer) (*auditResult, error) {
	jq, err := exec.LookPath("jq")
	if err != nil {
		return nil, errors.New("the audit section needs jq; install it, or choose another section with -only")
	}
	dir, err := os.MkdirTemp("", "signet-bench-audit-")
	if err != nil {
		return nil, fmt.Errorf("creating a temporary directory: %w", err)
	}
	defer os.RemoveAll(dir) //nolint:errcheck // best-effort cleanup
	_, _ = fmt.Fprintf(progress, "writing a %d MB audit log and matching issuance records ...\n", megabytes)
	r, jti, err := writeAudit(dir, int64(megabytes)<<20)
	if err != nil {
		return nil, err
	}
	config := filepath.Join(dir, configFile)
	log := filepath.Join(dir, logFile)
	records := filepath.Join(dir, recordsFile)
	r.Runs = []auditRun{
		{Name: "jq", args: []string{jq, "-r", jqFilter, log}},
		{Name: "signet audit trace JTI", MinSpeedup: minTraceSpeedup, inconclusive: true, args: []string{"bin/signet", "audit", "trace", "--config", config, "--vault-log", log, "--", jti}},
		{Name: "signet audit reconcile", MinSpeedup: minReconcileSpeedup, args: []string{"bin/signet", "audit", "reconcile", "--config", config, "--vault-log", log, "--records", records, "--temp-dir", dir}},
	}
	if err := measureInRounds(ctx, r.Runs, progress); err != nil {
		return nil, err
	}
	for i := 1; i < len(r.Runs); i++ {
		r.Runs[i].Speedup = r.Runs[0].Wall.Seconds() / r.Runs[i].Wall.Seconds()
	}
	return r, nil
}

// measureInRounds runs the programs in turn, and replaces each with its [medianRun].
func measureInRounds(ctx context.Context, programs []auditRun, progress io.Writer) error {
	rounds := make([][]auditRun, len(programs))
	for n := range auditRounds {
		for i, program := range programs { // program is a copy, so measure does not overwrite earlier rounds
			_, _ = fmt.Fprintf(progress, "%s, round %d of %d\n", program.Name, n+1, auditRounds)
			if err := program.measure(ctx); err != nil {
				return err
			}
			rounds[i] = append(rounds[i], program)
		}
	}
	for i := range programs {
		programs[i] = medianRun(rounds[i])
	}
	return nil
}

// medianRun returns the run with the median wall time. It sets that run's Fastest, Slowest
// and Peak fields from all of the runs.
func medianRun(runs []auditRun) auditRun {
	slices.SortFunc(runs, func(a, b auditRun) int { return cmp.Compare(a.Wall, b.Wall) })
	median := runs[len(runs)/2]
	median.Fastest, median.Slowest = runs[0].Wall, runs[len(runs)-1].Wall
	for i := range runs {
		median.Peak = max(median.Peak, runs[i].Peak)
	}
	return median
}

// measure runs the program and records its time and memory usage. The environment is empty,
// so that the program cannot reach a Vault server. The program starts as a fork of this
// process, so its reported peak memory includes this process's memory. Call measure while
// this process is still small.
func (r *auditRun) measure(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, r.args[0], r.args[1:]...)
	cmd.Env = []string{}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	start := time.Now()
	err := cmd.Run()
	if asExpected := r.inconclusive && bytes.Contains(stderr.Bytes(), []byte("signet: inconclusive: ")); err != nil && !asExpected {
		return fmt.Errorf("running %s: %w\n%s", r.Name, err, stderr.Bytes())
	}
	r.Wall = time.Since(start)
	r.CPU = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	if usage, ok := cmd.ProcessState.SysUsage().(*syscall.Rusage); ok {
		r.Peak = int64(usage.Maxrss) << 10 // Maxrss is in KiB
	}
	return nil
}

// print writes the results as a table. The error it returns lists every missed target.
func (r *auditResult) print(out io.Writer) error {
	var missed []error
	w := newTable(out, 0)
	_, _ = fmt.Fprintf(w, "\n%d MB of unhashed audit log, %d MB of records\twall\tCPU\tpeak memory\tspeedup vs. jq\ttargets\t\n", r.LogBytes>>20, r.RecordBytes>>20)
	for i := range r.Runs {
		run := &r.Runs[i]
		speedup, targets := "-", ""
		if run.MinSpeedup > 0 {
			tooSlow := run.Speedup < run.MinSpeedup
			tooLarge := run.Peak > maxAuditMemory
			speedup = fmt.Sprintf("%.1f", run.Speedup)
			targets = fmt.Sprintf(">= %.0f times%s, <= %d MB%s", run.MinSpeedup, missedMark(tooSlow), maxAuditMemory>>20, missedMark(tooLarge))
			if tooSlow || tooLarge {
				missed = append(missed, fmt.Errorf("%w: %s was %.1f times as fast as jq and used %d MB, want at least %.0f times as fast and at most %d MB",
					errMissed, run.Name, run.Speedup, run.Peak>>20, run.MinSpeedup, maxAuditMemory>>20))
			}
		}
		_, _ = fmt.Fprintf(w, "%s\t%.2fs (%.2f-%.2f)\t%.2fs\t%d MB\t%s\t%s\t\n",
			run.Name, run.Wall.Seconds(), run.Fastest.Seconds(), run.Slowest.Seconds(), run.CPU.Seconds(), run.Peak>>20, speedup, targets)
	}
	return errors.Join(append(missed, w.Flush())...)
}
