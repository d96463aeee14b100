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

	"signet/admin/vaultinit"
	"signet/integration/bench/floor"
	"signet/integration/bench/loadgen"
)

// tokenConfig says how much to measure in the section tokens.
type tokenConfig struct {
	levels []int         // numbers of connections to measure at
	rounds int           // number of rounds of each measurement
	length time.Duration // length of a round
	quick  bool          // the rounds are too short to judge most targets
}

// round has the figures of one round of a measurement. A figure is 0 if this machine does not
// provide it.
type round struct {
	rate           float64            // signatures or documents per second
	p50, p99, p999 float64            // latencies of answers, in ns
	cpu            map[string]float64 // of each process, in µs for one signature or document
	peak           int64              // of Signet's memory, in bytes
	refused        float64            // the share of answers that were 503, from 0 to 1
}

// maxRefused is the greatest share of answers 503 in a valid round. A busy machine causes a few of
// these answers. With more of them the figures of a round mean nothing.
const maxRefused = 0.05

// tokenResult has the figures of the section tokens.
type tokenResult struct {
	CPUs  int    `json:"cpus"`
	Go    string `json:"go"`
	Quick bool   `json:"quick,omitempty"`
	// Note says which figures this machine does not provide.
	Note     string    `json:"note,omitempty"`
	Rows     []row     `json:"rows"`
	Verdicts []verdict `json:"targets"`
}

// row is a row of the table: the figures of one measurement.
type row struct {
	Series      string `json:"series"`
	Connections int    `json:"connections"`
	level       int    // connections of the group's first measurement: groups are set apart in the table
	Rate        spread `json:"per_second"`
	P50         spread `json:"p50_ns"`
	P99         spread `json:"p99_ns"`
	P999        spread `json:"p999_ns"`
	// CPU is the time that each process took for one signature or document, in µs of a core.
	CPU map[string]spread `json:"cpu_us_each"`
	// Refused is the share of answers that were 503, in the worst round.
	Refused float64 `json:"refused"`
	// Peak is the most memory that Signet had, in bytes.
	Peak int64 `json:"signet_peak_bytes,omitempty"`
}

// tokenBench measures the section tokens.
type tokenBench struct {
	tokenConfig
	stack     *stack
	processes *processes
	series    map[string]series       // by name
	measured  map[measurement][]round // the results so far
	progress  io.Writer
}

// benchTokens starts the floor, registers the clients without a secret, and measures everything.
func benchTokens(ctx context.Context, s *stack, cfg tokenConfig, progress io.Writer) (*tokenResult, error) {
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
		tokenConfig: cfg, stack: s, processes: findProcesses(s.cmd.Process.Pid, floorServer.PID()),
		series: s.allSeries(floorServer.Addr, p), measured: map[measurement][]round{}, progress: progress,
	}
	return b.run(ctx)
}

// run measures all groups, and judges the targets.
func (b *tokenBench) run(ctx context.Context) (*tokenResult, error) {
	r := &tokenResult{CPUs: runtime.NumCPU(), Go: runtime.Version(), Quick: b.quick, Note: b.processes.note}
	for _, g := range plan(b.levels) {
		if err := b.measureGroup(ctx, g); err != nil {
			return nil, err
		}
		for _, m := range g.members {
			row := newRow(m, b.measured[m])
			row.level = g.members[0].connections
			r.Rows = append(r.Rows, row)
		}
	}
	r.Verdicts = judge(targets, b.measured, b.quick)
	return r, nil
}

// measureGroup measures all members of a group in each round, not one member after the other. So if
// the machine becomes slower, all members are affected.
func (b *tokenBench) measureGroup(ctx context.Context, g group) (err error) {
	if g.clear {
		if err := b.setClearMembers(ctx, vaultinit.ClearRequestKeys); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.setClearMembers(ctx, []string{})) }()
	}
	for i := range b.rounds {
		_, _ = fmt.Fprintf(b.progress, "%s and %d more at %d connections, round %d of %d\n",
			g.members[0].series, len(g.members)-1, g.members[0].connections, i+1, b.rounds)
		for _, m := range g.members {
			r, err := b.measure(ctx, m)
			if err != nil {
				return fmt.Errorf("%s at %d connections: %w", m.series, m.connections, err)
			}
			b.measured[m] = append(b.measured[m], r)
		}
		if err := b.stack.emptyLogs(); err != nil {
			return err
		}
	}
	return nil
}

// setClearMembers sets which members of request bodies Vault's audit log has in clear text. Vault
// logs only hashes of the others.
// https://developer.hashicorp.com/vault/api-docs/system/mounts#tune-mount-configuration
func (b *tokenBench) setClearMembers(ctx context.Context, members []string) error {
	_, err := b.stack.askVault(ctx, "sys/mounts/transit/tune", map[string][]string{"audit_non_hmac_request_keys": members})
	return err
}

// measure runs one round of a measurement, and returns its figures.
func (b *tokenBench) measure(ctx context.Context, m measurement) (round, error) {
	s := b.series[m.series]
	if m.series == introspect || m.series == verifying {
		var err error
		if s, err = b.stack.aboutToken(ctx, m.series); err != nil {
			return round{}, err
		}
	}
	length := b.length
	if m.series == lists {
		length *= 2 // a round has so few answers that one more or less would change the rate
	}
	var usages []map[string]usage // after the warm-up, and at the end of the round
	readUsages := func() { usages = append(usages, b.processes.read()) }
	b.processes.resetPeaks()
	result, err := loadgen.Run(ctx, loadgen.Config{
		Addr: s.addr, NewCaller: s.newCaller, Connections: m.connections,
		Warm: length / 5, Length: length, Edge: readUsages,
	})
	if err != nil {
		return round{}, err
	}
	r := newRound(result, s.perAnswer, usages[0], usages[1])
	if r.refused > maxRefused {
		return round{}, fmt.Errorf("%.0f %% of the answers were 503", 100*r.refused)
	}
	return r, nil
}

// newRound returns the figures of a round. perAnswer is the number of signatures or documents in an
// answer. before and after are the usages of the processes at the start and at the end of the
// round.
func newRound(result loadgen.Result, perAnswer int, before, after map[string]usage) round {
	r := round{
		rate: result.Rate * float64(perAnswer), p50: float64(result.P50), p99: float64(result.P99), p999: float64(result.P999),
		cpu: map[string]float64{}, peak: after[signetProcess].peak,
		refused: float64(result.Refused) / float64(result.Refused+result.Answers),
	}
	for name, u := range after {
		if earlier, ok := before[name]; ok {
			r.cpu[name] = float64((u.cpu - earlier.cpu).Microseconds()) / float64(result.Answers*perAnswer)
		}
	}
	return r
}

// newRow returns the table row of a measurement, which sums up its rounds.
func newRow(m measurement, rounds []round) row {
	r := row{
		Series: m.series, Connections: m.connections, Rate: spreadBy(rounds, rateOf), CPU: map[string]spread{},
		P50: spreadBy(rounds, p50Of), P99: spreadBy(rounds, p99Of), P999: spreadBy(rounds, func(r round) float64 { return r.p999 }),
	}
	for process := range rounds[0].cpu {
		r.CPU[process] = spreadBy(rounds, func(r round) float64 { return r.cpu[process] })
	}
	for _, one := range rounds {
		r.Peak = max(r.Peak, one.peak)
		r.Refused = max(r.Refused, one.refused)
	}
	return r
}

// print prints the medians of all measurements, with the range of the rates, and the targets.
// Its error names each target that was missed.
func (r *tokenResult) print(out io.Writer) error {
	w := newTable(out, tabwriter.AlignRight)
	_, _ = fmt.Fprintf(w, "%d CPUs\tconnections\tper second\tp50\tp99\tp99.9\t503\tCPU µs each: %s\tSignet's peak\t\n", r.CPUs, strings.Join(processNames, "\t"))
	for i := range r.Rows {
		row := &r.Rows[i]
		if i > 0 && row.level != r.Rows[i-1].level { // an empty line between the groups
			_, _ = fmt.Fprintln(w, strings.Repeat("\t", 8+len(processNames)))
		}
		refused, peak := "-", "-"
		if row.Refused > 0 {
			refused = fmt.Sprintf("%.2g %%", 100*row.Refused)
		}
		if row.Peak > 0 {
			peak = fmt.Sprintf("%d MB", row.Peak>>20)
		}
		_, _ = fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%s\t%s\t", row.Series, row.Connections, row.Rate.text("%.0f"),
			short(row.P50.Median), short(row.P99.Median), short(row.P999.Median), refused)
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

// short returns a duration in nanoseconds as a text with three digits, such as 1.23ms.
func short(ns float64) string {
	d := time.Duration(ns)
	unit := time.Nanosecond // the unit of the third digit
	for d >= 1000*unit {
		unit *= 10
	}
	return d.Round(unit).String()
}
