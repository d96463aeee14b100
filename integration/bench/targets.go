package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
)

// Accessors for the values that have targets.

func rateOf(r round) float64 { return r.rate }
func p50Of(r round) float64  { return r.p50 }
func p99Of(r round) float64  { return r.p99 }

func peakOf(r round) float64 { return float64(r.peak) / (1 << 20) }

// serviceCPU returns the CPU milliseconds per signature or document. A round loads either
// Signet or the baseline server, so the larger of the two is the one under test.
func serviceCPU(r round) float64 {
	signet := r.cpu[vaultProcess] + r.cpu[redisProcess] + r.cpu[signetProcess]
	return max(signet, r.cpu[floorProcess]) / 1000 // from µs to ms
}

// signetCPU returns the CPU microseconds per token of Signet's process alone.
func signetCPU(r round) float64 { return r.cpu[signetProcess] }

// A target bounds a measured value, or its ratio to the same value of another measurement.
type target struct {
	name        string // "A over B" means the ratio of A to B
	measurement measurement
	dividedBy   measurement // zero for an absolute bound
	figure      func(round) float64
	atLeast     bool // the bounds are minimums, not maximums
	// required is enforced, and the stricter goal is only reported. Zero means no bound.
	required, goal float64
	// enforcedWhenQuick is set if the short rounds of -quick suffice for this target.
	enforcedWhenQuick bool
}

var targets = slices.Concat(tokenTargets, comparisonTargets(false), comparisonTargets(true))

var tokenTargets = []target{
	{
		name: "client_credentials over direct, rate", measurement: measurement{credentials, mainLevel}, dividedBy: measurement{direct, mainLevel},
		figure: rateOf, atLeast: true, required: 2.0, goal: 2.5,
	},
	{
		name: "client_credentials over direct, rate", measurement: measurement{credentials, highLevel}, dividedBy: measurement{direct, highLevel},
		figure: rateOf, atLeast: true, required: 2.5, goal: 3.0,
	},
	{
		name: "client_credentials over the floor, rate", measurement: measurement{credentials, mainLevel}, dividedBy: measurement{floorCredentials, mainLevel},
		figure: rateOf, atLeast: true, required: 0.5, goal: 0.65,
	},
	{
		name: "client_credentials over the floor, rate", measurement: measurement{credentials, highLevel}, dividedBy: measurement{floorCredentials, highLevel},
		figure: rateOf, atLeast: true, goal: 0.75,
	},
	{
		name: "client_credentials over raw batches, rate", measurement: measurement{credentials, mainLevel}, dividedBy: measurement{batches, batchConnections},
		figure: rateOf, atLeast: true, goal: 0.5,
	},
	{
		name: "refresh over direct, rate", measurement: measurement{refreshing, mainLevel}, dividedBy: measurement{direct, mainLevel},
		figure: rateOf, atLeast: true, required: 1.5,
	},
	{
		name: "workload token over a secret, rate", measurement: measurement{workload, mainLevel}, dividedBy: measurement{credentials, mainLevel},
		figure: rateOf, atLeast: true, required: 0.8,
	},
	{
		name: "private_key_jwt over a secret, rate", measurement: measurement{privateKey, mainLevel}, dividedBy: measurement{credentials, mainLevel},
		figure: rateOf, atLeast: true, required: 0.6,
	},
	{
		name: "mutual TLS over a secret, Signet's CPU", measurement: measurement{mutualTLS, mainLevel}, dividedBy: measurement{secretOverTLS, mainLevel},
		figure: signetCPU, required: 1.1,
	},
	{
		name: "client_credentials over direct, p99", measurement: measurement{credentials, mainLevel}, dividedBy: measurement{direct, mainLevel},
		figure: p99Of, required: 0.5,
	},
	// A single caller waits for two sequential requests, its own and Signet's to Vault.
	// The time to wake the idle processes in between varies by 20% from run to run.
	{
		name: "client_credentials over direct, p50", measurement: measurement{credentials, 1}, dividedBy: measurement{direct, 1},
		figure: p50Of, required: 2.5, goal: 1.8,
	},
	// The baseline is direct batches, not Signet's single-token requests. Signet batches those
	// too, so using them as the baseline would lower the ratio whenever they got faster.
	{
		name: "list of 1,000 over raw batches, rate", measurement: measurement{lists, 1}, dividedBy: measurement{batches, batchConnections},
		figure: rateOf, atLeast: true, required: 0.5, goal: 0.7,
	},
	// Signet sends eight more headers and counts each request, which together account for a
	// quarter of the CPU time of such a small request.
	{
		name: "JWK set over a static handler, rate", measurement: measurement{jwkSet, mainLevel}, dividedBy: measurement{static, mainLevel},
		figure: rateOf, atLeast: true, required: 0.75,
	},
	// 3.1 is the goal of 0.25 ms divided by the baseline's 0.08 ms. Unlike an absolute time,
	// the ratio also holds on slower machines.
	{
		name: "client_credentials over the floor, CPU", measurement: measurement{credentials, lowLevel}, dividedBy: measurement{floorCredentials, lowLevel},
		figure: serviceCPU, required: 3.1,
	},
	{name: "client_credentials, CPU in ms", measurement: measurement{credentials, lowLevel}, figure: serviceCPU, goal: 0.25},
	{name: "GET /v1/verify, CPU in ms", measurement: measurement{verifying, mainLevel}, figure: serviceCPU, goal: 0.17},
	{name: "memory of Signet, client_credentials, MB", measurement: measurement{credentials, highLevel}, figure: peakOf, required: 100, enforcedWhenQuick: true},
	{name: "memory of Signet, refresh, MB", measurement: measurement{refreshing, highLevel}, figure: peakOf, required: 100, enforcedWhenQuick: true},
}

type verdict struct {
	Name        string `json:"name"`
	Connections int    `json:"connections"`
	Value       spread `json:"value"`
	AtLeast     bool   `json:"at_least"`
	// The JSON names are stable so that results from different runs can be compared.
	Required float64 `json:"must,omitempty"`
	Goal     float64 `json:"beyond,omitempty"`
	// Enforced is false if the target has only a goal, or the rounds were too short.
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
	if t.dividedBy == (measurement{}) {
		value = spreadBy(measured, t.figure)
	} else {
		other := rounds[t.dividedBy]
		if len(other) == 0 {
			return spread{}, false
		}
		value = ratios(measured, other, t.figure)
	}
	measurable := value.Median > 0 // zero if this machine cannot measure it
	return value, measurable
}

func (v *verdict) meets(bound float64) bool {
	if v.AtLeast {
		return v.Value.Median >= bound
	}
	return v.Value.Median <= bound
}

func (v *verdict) results() (required, goal string) {
	if v.Required > 0 {
		required = v.boundText(v.Required) + " " + v.requiredResult()
	}
	if v.Goal > 0 {
		result := "not yet"
		if v.meets(v.Goal) {
			result = "reached"
		}
		goal = v.boundText(v.Goal) + " " + result
	}
	return required, goal
}

// requiredResult never reports an unenforced target as missed, because short rounds are noisy.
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
	_, _ = fmt.Fprintln(w, "\nfigure\tconnections\tmedian (range)\ttarget\tgoal\t")
	for i := range verdicts {
		v := &verdicts[i]
		required, goal := v.results()
		_, _ = fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t\n", v.Name, v.Connections, v.Value.format("%.3g"), required, goal)
		if v.Missed {
			missed = append(missed, fmt.Errorf("%w: %s at %d connections is %.3g, want %s",
				errMissed, v.Name, v.Connections, v.Value.Median, v.boundText(v.Required)))
		}
	}
	return errors.Join(append(missed, w.Flush())...)
}
