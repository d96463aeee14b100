package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
)

// Each of the following functions extracts one metric from a round.

func rateOf(r round) float64 { return r.rate }
func p50Of(r round) float64  { return r.p50 }
func p99Of(r round) float64  { return r.p99 }

func peakMemoryOf(r round) float64 { return float64(r.peak) / (1 << 20) }

// serviceCPU returns the CPU time of the service under test, in milliseconds per signature
// or document served. Each round puts load on either Signet (with Vault and Redis) or the
// baseline server, so the service under test is whichever used more CPU.
func serviceCPU(r round) float64 {
	signet := r.cpu[vaultProcess] + r.cpu[redisProcess] + r.cpu[signetProcess]
	return max(signet, r.cpu[floorProcess]) / 1000 // from µs to ms
}

// signetCPU returns the CPU time of the Signet process alone, in microseconds per token.
func signetCPU(r round) float64 { return r.cpu[signetProcess] }

// A target sets a bound on a metric. The bound applies either to the metric itself or to
// its ratio between two measurements.
type target struct {
	name        string // "A vs. B" denotes the ratio of A to B
	measurement measurement
	baseline    measurement // the ratio's denominator, or zero for an absolute bound
	metric      func(round) float64
	atLeast     bool // the bounds are minimums, not maximums
	// The benchmark fails if it misses the required bound. The goal is a stricter bound
	// that is reported but not enforced. Zero means no bound.
	required, goal float64
	// enforcedWhenQuick is set if the target can be enforced even with the short rounds of
	// -quick.
	enforcedWhenQuick bool
}

var targets = slices.Concat(tokenTargets, comparisonTargets(false), comparisonTargets(true))

var tokenTargets = []target{
	{
		name: "client_credentials vs. direct calls, rate", measurement: measurement{seriesCredentials, mainLevel}, baseline: measurement{seriesDirect, mainLevel},
		metric: rateOf, atLeast: true, required: 2.0, goal: 2.5,
	},
	{
		name: "client_credentials vs. direct calls, rate", measurement: measurement{seriesCredentials, highLevel}, baseline: measurement{seriesDirect, highLevel},
		metric: rateOf, atLeast: true, required: 2.5, goal: 3.0,
	},
	{
		name: "client_credentials vs. baseline server, rate", measurement: measurement{seriesCredentials, mainLevel}, baseline: measurement{seriesFloor, mainLevel},
		metric: rateOf, atLeast: true, required: 0.5, goal: 0.65,
	},
	{
		name: "client_credentials vs. baseline server, rate", measurement: measurement{seriesCredentials, highLevel}, baseline: measurement{seriesFloor, highLevel},
		metric: rateOf, atLeast: true, goal: 0.75,
	},
	{
		name: "client_credentials vs. direct batches, rate", measurement: measurement{seriesCredentials, mainLevel}, baseline: measurement{seriesDirectBatch, batchConnections},
		metric: rateOf, atLeast: true, goal: 0.5,
	},
	{
		name: "refresh vs. direct calls, rate", measurement: measurement{seriesRefresh, mainLevel}, baseline: measurement{seriesDirect, mainLevel},
		metric: rateOf, atLeast: true, required: 1.5,
	},
	{
		name: "workload token vs. client secret, rate", measurement: measurement{seriesWorkloadToken, mainLevel}, baseline: measurement{seriesCredentials, mainLevel},
		metric: rateOf, atLeast: true, required: 0.8,
	},
	{
		name: "private_key_jwt vs. client secret, rate", measurement: measurement{seriesPrivateKeyJWT, mainLevel}, baseline: measurement{seriesCredentials, mainLevel},
		metric: rateOf, atLeast: true, required: 0.6,
	},
	{
		name: "mutual TLS vs. client secret, Signet's CPU", measurement: measurement{seriesMutualTLS, mainLevel}, baseline: measurement{seriesSecretOverTLS, mainLevel},
		metric: signetCPU, required: 1.1,
	},
	{
		name: "client_credentials vs. direct calls, p99", measurement: measurement{seriesCredentials, mainLevel}, baseline: measurement{seriesDirect, mainLevel},
		metric: p99Of, required: 0.5,
	},
	// A single caller waits for two sequential requests: its own request to Signet, and
	// Signet's request to Vault. The time needed to wake the idle processes along the way
	// varies by 20% from run to run.
	{
		name: "client_credentials vs. direct calls, p50", measurement: measurement{seriesCredentials, 1}, baseline: measurement{seriesDirect, 1},
		metric: p50Of, required: 3.0, goal: 1.8, // the required bound leaves room for syncing the record
	},
	// This ratio's baseline is batches sent directly to Vault, not single-token requests to
	// Signet. Signet batches single-token requests too, so if they were the baseline,
	// making them faster would lower this ratio.
	{
		name: "list of 1,000 vs. direct batches, rate", measurement: measurement{seriesTokenList, 1}, baseline: measurement{seriesDirectBatch, batchConnections},
		metric: rateOf, atLeast: true, required: 0.5, goal: 0.7,
	},
	// Unlike the static handler, Signet sends eight extra headers and counts each request.
	// For such a small request, that work accounts for a quarter of the CPU time.
	{
		name: "JWK set vs. static handler, rate", measurement: measurement{seriesJWKS, mainLevel}, baseline: measurement{seriesStaticJWKS, mainLevel},
		metric: rateOf, atLeast: true, required: 0.75,
	},
	// The bound of 3.1 is the goal of 0.25 ms per token divided by the baseline server's
	// 0.08 ms. Unlike an absolute time, the ratio also holds on slower machines.
	{
		name: "client_credentials vs. baseline server, CPU", measurement: measurement{seriesCredentials, lowLevel}, baseline: measurement{seriesFloor, lowLevel},
		metric: serviceCPU, required: 3.1,
	},
	{name: "client_credentials, CPU in ms", measurement: measurement{seriesCredentials, lowLevel}, metric: serviceCPU, goal: 0.25},
	{name: "GET /v1/verify, CPU in ms", measurement: measurement{seriesVerify, mainLevel}, metric: serviceCPU, goal: 0.17},
	{name: "client_credentials, Signet's peak memory in MB", measurement: measurement{seriesCredentials, highLevel}, metric: peakMemoryOf, required: 110, enforcedWhenQuick: true},
	{name: "refresh, Signet's peak memory in MB", measurement: measurement{seriesRefresh, highLevel}, metric: peakMemoryOf, required: 110, enforcedWhenQuick: true},
}

type verdict struct {
	Name        string `json:"name"`
	Connections int    `json:"connections"`
	Value       spread `json:"value"`
	AtLeast     bool   `json:"at_least"`
	// The JSON names must not change, so that results from different runs can be compared.
	Required float64 `json:"must,omitempty"`
	Goal     float64 `json:"beyond,omitempty"`
	// Enforced is false if the target has no required bound, or if the rounds were too
	// short to enforce it.
	Enforced bool `json:"judged"`
	Missed   bool `json:"missed"`
}

func evaluate(targets []target, rounds map[measurement][]round, quick bool) []verdict {
	var verdicts []verdict
	for i := range targets {
		t := &targets[i]
		value, ok := t.value(rounds)
		if !ok {
			continue
		}
		v := verdict{
			Name: t.name, Connections: t.measurement.connections, Value: value,
			AtLeast: t.atLeast, Required: t.required, Goal: t.goal,
			Enforced: t.required > 0 && (t.enforcedWhenQuick || !quick),
		}
		v.Missed = v.Enforced && !v.meets(v.Required)
		verdicts = append(verdicts, v)
	}
	return verdicts
}

func (t *target) value(rounds map[measurement][]round) (value spread, ok bool) {
	measured := rounds[t.measurement]
	if len(measured) == 0 {
		return spread{}, false
	}
	if t.baseline == (measurement{}) {
		value = spreadBy(measured, t.metric)
	} else {
		other := rounds[t.baseline]
		if len(other) == 0 {
			return spread{}, false
		}
		value = ratios(measured, other, t.metric)
	}
	measurable := value.Median > 0 // the median is zero if this machine cannot measure the metric
	return value, measurable
}

func (v *verdict) meets(bound float64) bool {
	if v.AtLeast {
		return v.Value.Median >= bound
	}
	return v.Value.Median <= bound
}

func (v *verdict) formatResults() (required, goal string) {
	if v.Required > 0 {
		required = v.boundText(v.Required) + " " + v.requiredResult()
	}
	if v.Goal > 0 {
		result := "not reached"
		if v.meets(v.Goal) {
			result = "reached"
		}
		goal = v.boundText(v.Goal) + " " + result
	}
	return required, goal
}

// requiredResult describes the outcome for the required bound. If a target falls short but
// is not enforced, the outcome is inconclusive rather than missed, because short rounds are
// noisy.
func (v *verdict) requiredResult() string {
	switch {
	case v.Missed:
		return "MISSED"
	case v.meets(v.Required):
		return "met"
	}
	return "inconclusive: the rounds are too short"
}

func (v *verdict) boundText(bound float64) string {
	if v.AtLeast {
		return fmt.Sprintf(">= %g", bound)
	}
	return fmt.Sprintf("<= %g", bound)
}

func printVerdicts(out io.Writer, verdicts []verdict) error {
	var missed []error
	w := newTable(out, 0)
	_, _ = fmt.Fprintln(w, "\nmetric\tconnections\tmedian (range)\ttarget\tgoal\t")
	for i := range verdicts {
		v := &verdicts[i]
		required, goal := v.formatResults()
		_, _ = fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t\n", v.Name, v.Connections, v.Value.format("%.3g"), required, goal)
		if v.Missed {
			missed = append(missed, fmt.Errorf("%w: %s at %d connections is %.3g, want %s",
				errMissed, v.Name, v.Connections, v.Value.Median, v.boundText(v.Required)))
		}
	}
	return errors.Join(append(missed, w.Flush())...)
}
