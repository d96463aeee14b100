package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"text/tabwriter"
	"time"

	"signet/integration/tools/bench/floor"
	"signet/integration/tools/bench/loadgen"
	"signet/vaultkeys/vaultspec"
)

type tokenConfig struct {
	levels   []int         // connection counts
	rounds   int           // per measurement
	duration time.Duration // of each round
	quick    bool          // if set, rounds are too short for most targets to be enforced
}

// A round holds the results of one timed run of a measurement. Values that this machine
// cannot measure are zero.
type round struct {
	rate           float64            // signatures or JWKS documents per second
	p50, p99, p999 float64            // latency in ns
	cpu            map[string]float64 // µs per signature or document, by process
	peak           int64              // Signet's peak memory, in bytes
	batch          float64            // signatures per request from Signet to Vault
	rejected       float64            // fraction of responses with status 503
	auditBytes     float64            // added to Vault's audit log per logout
}

// maxRejected is the largest fraction of 503 responses that a valid round may have. A few
// are normal on a busy machine, but a larger share makes the results meaningless.
const maxRejected = 0.05

type tokenResult struct {
	CPUs  int    `json:"cpus"`
	Go    string `json:"go"`
	Quick bool   `json:"quick,omitempty"`
	// Note explains missing measurements.
	Note     string    `json:"note,omitempty"`
	Rows     []row     `json:"rows"`
	Verdicts []verdict `json:"targets"`
}

// A row summarizes the rounds of one measurement.
type row struct {
	Series      string `json:"series"`
	Connections int    `json:"connections"`
	group       int    // index of the measurement's group
	Rate        spread `json:"per_second"`
	P50         spread `json:"p50_ns"`
	P99         spread `json:"p99_ns"`
	P999        spread `json:"p999_ns"`
	// CPU is each process's CPU time per signature or document, in µs.
	CPU map[string]spread `json:"cpu_us_each"`
	// Batch is the mean number of signatures per request from Signet to Vault.
	Batch float64 `json:"signatures_per_request,omitempty"`
	// Rejected is the fraction of 503 responses in the worst round.
	Rejected float64 `json:"refused"`
	// Peak is Signet's peak memory in bytes.
	Peak int64 `json:"signet_peak_bytes,omitempty"`
}

type tokenBench struct {
	tokenConfig
	stack               *stack
	processes           *processes
	series              map[string]series // by name
	roundsByMeasurement map[measurement][]round
	progress            io.Writer
}

// benchTokens starts the baseline server (package floor), registers the clients that
// authenticate with JWT assertions, and runs the measurements selected by o.
func benchTokens(ctx context.Context, s *stack, o options, progress io.Writer) (*tokenResult, error) {
	document, err := loadgen.Once(ctx, s.host("SIGNET_URL"), s.jwkSetRequest())
	if err != nil {
		return nil, err
	}
	floorServer, err := floor.Start(document)
	if err != nil {
		return nil, err
	}
	defer floorServer.Stop()
	p := newPlatform()
	if err := p.registerClients(ctx, s); err != nil {
		return nil, err
	}
	b := &tokenBench{
		tokenConfig: o.tokens, stack: s, processes: findProcesses(s.cmd.Process.Pid, floorServer.PID()),
		series: s.allSeries(floorServer.Addr, p), roundsByMeasurement: map[measurement][]round{}, progress: progress,
	}
	if o.includes("mtls") {
		r, err := startTLSReplica(ctx, s, b.series)
		if err != nil {
			return nil, err
		}
		defer r.stop()
	}
	if o.includes("simulated") {
		sim, err := startSimulation(ctx, s)
		if err != nil {
			return nil, err
		}
		defer sim.stop()
		sim.addSeries(b.series)
	}
	return b.run(ctx, plan(o), targets)
}

// run measures all groups and evaluates the targets.
func (b *tokenBench) run(ctx context.Context, groups []group, targets []target) (*tokenResult, error) {
	r := &tokenResult{CPUs: runtime.NumCPU(), Go: runtime.Version(), Quick: b.quick, Note: b.processes.note}
	for i, g := range groups {
		if err := b.measureGroup(ctx, g); err != nil {
			return nil, err
		}
		for _, m := range g.members {
			row := newRow(m, b.roundsByMeasurement[m])
			row.group = i
			r.Rows = append(r.Rows, row)
		}
	}
	r.Verdicts = evaluate(targets, b.roundsByMeasurement, b.quick)
	return r, nil
}

// measureGroup runs the measurements in g, interleaving their rounds.
func (b *tokenBench) measureGroup(ctx context.Context, g group) (err error) {
	if g.unhashed {
		if err := b.setUnhashedKeys(ctx, vaultspec.UnhashedRequestKeys); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.setUnhashedKeys(ctx, []string{})) }()
	}
	for i := range b.rounds {
		_, _ = fmt.Fprintf(b.progress, "%s and %d other series at %d connections, round %d of %d\n",
			g.members[0].series, len(g.members)-1, g.members[0].connections, i+1, b.rounds)
		for _, m := range g.members {
			r, err := b.measure(ctx, m)
			for errors.Is(err, errExhausted) { // the supply doubles each time
				r, err = b.measure(ctx, m)
			}
			if err != nil {
				return fmt.Errorf("%s at %d connections: %w", m.series, m.connections, err)
			}
			b.roundsByMeasurement[m] = append(b.roundsByMeasurement[m], r)
		}
		if err := b.stack.clearLogs(); err != nil {
			return err
		}
	}
	return nil
}

// setUnhashedKeys selects the request fields that appear unhashed in Vault's audit log.
// https://developer.hashicorp.com/vault/api-docs/system/mounts#tune-mount-configuration
func (b *tokenBench) setUnhashedKeys(ctx context.Context, keys []string) error {
	_, err := b.stack.postAsRoot(ctx, "sys/mounts/transit/tune", map[string][]string{"audit_non_hmac_request_keys": keys})
	return err
}

// measure runs one round of m.
func (b *tokenBench) measure(ctx context.Context, m measurement) (round, error) {
	s := b.series[m.series]
	if m.series == seriesIntrospect || m.series == seriesVerify {
		var err error
		if s, err = b.stack.tokenSeries(ctx, m.series); err != nil {
			return round{}, err
		}
	}
	if s.supply != nil {
		if err := s.supply.refill(ctx); err != nil {
			return round{}, err
		}
	}
	duration := b.duration
	if s.slow {
		duration *= 2
	}
	warmup := duration / 5
	if s.simulated && s.ops != "" && len(b.roundsByMeasurement[m]) == 0 {
		warmup = adaptTime
	}
	var usages []map[string]usage // after the warm-up, and at the end of the round
	procs := b.processes.withReplica(s.pid)
	readUsages := func() { usages = append(usages, procs.read()) }
	before, err := readBatchTotals(ctx, s.ops)
	if err != nil {
		return round{}, err
	}
	procs.resetPeaks()
	result, err := loadgen.Run(ctx, loadgen.Config{
		Addr: s.addr, TLS: s.tls, NewCaller: s.newCaller, Connections: m.connections,
		Warmup: warmup, Duration: duration, OnBoundary: readUsages,
	})
	if err != nil {
		return round{}, err
	}
	after, err := readBatchTotals(ctx, s.ops)
	if err != nil {
		return round{}, err
	}
	r := newRound(result, s.perResponse, usages[0], usages[1])
	r.batch = after.meanSince(before)
	if s.simulated {
		r.cpu, r.peak = nil, 0
	}
	if r.rejected > maxRejected {
		return round{}, fmt.Errorf("%.0f%% of the responses had status 503", 100*r.rejected)
	}
	return r, nil
}

// newRound builds a round from the load generator's result and from each process's usage at
// the start and end of the measured period.
func newRound(result loadgen.Result, perResponse int, before, after map[string]usage) round {
	r := round{
		rate: result.Rate * float64(perResponse), p50: float64(result.P50), p99: float64(result.P99), p999: float64(result.P999),
		cpu: map[string]float64{}, peak: after[signetProcess].peak,
		rejected: float64(result.Rejected) / float64(result.Rejected+result.Responses),
	}
	for name, u := range after {
		if earlier, ok := before[name]; ok {
			r.cpu[name] = float64((u.cpu - earlier.cpu).Microseconds()) / float64(result.Responses*perResponse)
		}
	}
	return r
}

func newRow(m measurement, rounds []round) row {
	r := row{
		Series: m.series, Connections: m.connections, Rate: spreadBy(rounds, rateOf), CPU: map[string]spread{},
		Batch: spreadBy(rounds, func(r round) float64 { return r.batch }).Median,
		P50:   spreadBy(rounds, p50Of), P99: spreadBy(rounds, p99Of), P999: spreadBy(rounds, func(r round) float64 { return r.p999 }),
	}
	for process := range rounds[0].cpu {
		r.CPU[process] = spreadBy(rounds, func(r round) float64 { return r.cpu[process] })
	}
	for _, rd := range rounds {
		r.Peak = max(r.Peak, rd.peak)
		r.Rejected = max(r.Rejected, rd.rejected)
	}
	return r
}

// print writes the results and the targets. It returns an error that lists any missed
// targets.
func (r *tokenResult) print(out io.Writer) error {
	w := newTable(out, tabwriter.AlignRight)
	_, _ = fmt.Fprintf(w, "%d CPUs\tconnections\tper second\tp50\tp99\tp99.9\t503\tbatch\tCPU µs/op: %s\tSignet's peak\t\n", r.CPUs, strings.Join(processNames, "\t"))
	for i := range r.Rows {
		row := &r.Rows[i]
		if i > 0 && row.group != r.Rows[i-1].group { // separate the groups with a blank line
			_, _ = fmt.Fprintln(w, strings.Repeat("\t", 9+len(processNames)))
		}
		rejected, batch, peak := "-", "-", "-"
		if row.Batch > 0 {
			batch = fmt.Sprintf("%.1f", row.Batch)
		}
		if row.Rejected > 0 {
			rejected = fmt.Sprintf("%.2g %%", 100*row.Rejected)
		}
		if row.Peak > 0 {
			peak = fmt.Sprintf("%d MB", row.Peak>>20)
		}
		_, _ = fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s\t", row.Series, row.Connections, row.Rate.format("%.0f"),
			formatNanos(row.P50.Median), formatNanos(row.P99.Median), formatNanos(row.P999.Median), rejected, batch)
		for _, name := range processNames {
			if cpu, ok := row.CPU[name]; ok {
				_, _ = fmt.Fprintf(w, "%.0f", cpu.Median)
			}
			_, _ = fmt.Fprint(w, "\t")
		}
		_, _ = fmt.Fprintf(w, "%s\t\n", peak)
	}
	_ = w.Flush()
	if r.Note != "" {
		_, _ = fmt.Fprintln(out, r.Note)
	}
	return printVerdicts(out, r.Verdicts)
}

// formatNanos formats a duration in nanoseconds to three significant digits, as in 1.23ms.
func formatNanos(ns float64) string {
	d := time.Duration(ns)
	unit := time.Nanosecond // place value of the third significant digit
	for d >= 1000*unit {
		unit *= 10
	}
	return d.Round(unit).String()
}
