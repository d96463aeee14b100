package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"signet/integration/tools/bench/loadgen"
	"signet/signer"
)

// rsaBits is the size of the RSA key used in the benchmark.
const rsaBits = 3072

// A benchKey is a key type for which Signet's token rate is compared with the rate of
// direct calls to Vault's transit/sign endpoint.
type benchKey struct {
	name      string
	algorithm signer.Algorithm
	cost      time.Duration // Vault's CPU time per signature, for the benchmark's simulated section
	// minRatio is the minimum ratio of Signet's rate to the rate of direct calls, measured
	// with mainLevel connections.
	minRatio float64
	// simulatedRatio is the minimum ratio in the simulated section, measured with
	// simulatedLevel connections. That section skips the key if simulatedLevel is zero.
	simulatedLevel int
	simulatedRatio float64
}

var benchKeys = []benchKey{
	{name: "ES256", algorithm: signer.ES256, cost: 65 * time.Microsecond, minRatio: 2, simulatedLevel: highLevel, simulatedRatio: 1},
	{name: "EdDSA", algorithm: signer.EdDSA, cost: 65 * time.Microsecond, minRatio: 2},
	{name: "ES384", algorithm: signer.ES384, cost: 220 * time.Microsecond, minRatio: 1.4, simulatedLevel: lowLevel, simulatedRatio: 0.85},
	{name: "RSA-3072", algorithm: signer.RS256, cost: 2600 * time.Microsecond, minRatio: 0.95, simulatedLevel: lowLevel, simulatedRatio: 0.85},
}

const simulatedSuffix = ", simulated"

// ring returns the name of the devstack's key ring for this key type.
func (k benchKey) ring() string { return "signet-" + strings.ToLower(string(k.algorithm)) }

// directSeriesName names the series that measures direct calls to Vault with this key, and
// signetSeriesName names the series that measures token requests to Signet.
func (k benchKey) directSeriesName() string { return seriesDirect + ", " + k.name }
func (k benchKey) signetSeriesName() string { return seriesIssue + ", " + k.name }

// A comparison pairs a measurement of Signet with a measurement of direct calls to Vault
// for the same key type.
type comparison struct {
	name           string
	direct, signet measurement
	minRatio       float64
}

// comparisons returns the comparisons for the benchmark's algorithms section or, if
// simulated is true, for its simulated section.
func comparisons(simulated bool) []comparison {
	var all []comparison
	for _, key := range benchKeys {
		suffix, level, ratio := "", mainLevel, key.minRatio
		if simulated {
			suffix, level, ratio = simulatedSuffix, key.simulatedLevel, key.simulatedRatio
		}
		if level > 0 {
			all = append(all, comparison{
				name: key.name + " vs. direct calls, rate" + suffix, minRatio: ratio,
				direct: measurement{key.directSeriesName() + suffix, level}, signet: measurement{key.signetSeriesName() + suffix, level},
			})
		}
	}
	return all
}

func comparisonGroup(simulated bool) (g group) {
	for _, c := range comparisons(simulated) {
		g.members = append(g.members, c.direct, c.signet)
	}
	return g
}

func comparisonTargets(simulated bool) []target {
	var all []target
	for _, c := range comparisons(simulated) {
		all = append(all, target{name: c.name, measurement: c.signet, baseline: c.direct, metric: rateOf, atLeast: true, required: c.minRatio})
	}
	return all
}

// batchTotals holds the counters of a replica's signet_sign_batch_size histogram.
type batchTotals struct{ signatures, requests float64 }

// readBatchTotals scrapes the replica whose ops listener is at addr. If addr is empty, it
// returns zero totals.
func readBatchTotals(ctx context.Context, addr string) (totals batchTotals, err error) {
	if addr == "" {
		return totals, nil
	}
	metrics, err := loadgen.Once(ctx, addr, rawRequest("GET /metrics", addr, "Accept: text/plain", ""))
	if err != nil {
		return totals, fmt.Errorf("scraping Signet's metrics: %w", err)
	}
	for name, total := range map[string]*float64{"signet_sign_batch_size_sum": &totals.signatures, "signet_sign_batch_size_count": &totals.requests} {
		_, rest, _ := strings.Cut(string(metrics), "\n"+name+" ")
		value, _, _ := strings.Cut(rest, "\n")
		if *total, err = strconv.ParseFloat(value, 64); err != nil {
			return totals, fmt.Errorf("reading %s: %w", name, err)
		}
	}
	return totals, nil
}

// meanSince returns the mean number of signatures per Vault request since the earlier
// totals were read. It returns zero if there were no requests.
func (b batchTotals) meanSince(earlier batchTotals) float64 {
	if b.requests == earlier.requests {
		return 0
	}
	return (b.signatures - earlier.signatures) / (b.requests - earlier.requests)
}
