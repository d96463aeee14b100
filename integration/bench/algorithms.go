package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"signet/integration/bench/loadgen"
	"signet/signer"
)

// rsaBits is the size of the measured RSA key.
const rsaBits = 3072

// A benchKey is a key type that is compared with direct calls to transit/sign.
type benchKey struct {
	name      string
	algorithm signer.Algorithm
	cost      time.Duration // Vault's CPU time per signature, for the simulated section
	// minRatio is the required rate relative to direct calls, at mainLevel connections.
	minRatio float64
	// In the simulated section, simulatedRatio is the required ratio at simulatedLevel
	// connections. That section skips the key if simulatedLevel is zero.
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

// ring returns the devstack's name for the key's ring.
func (k benchKey) ring() string { return "signet-" + strings.ToLower(string(k.algorithm)) }

// direct and issuing return the names of the key's two series.
func (k benchKey) direct() string  { return direct + ", " + k.name }
func (k benchKey) issuing() string { return issuing + ", " + k.name }

// A comparison pairs Signet with direct calls for one key.
type comparison struct {
	name           string
	direct, signet measurement
	minRatio       float64
}

// comparisons returns the comparisons of the algorithms section, or of the simulated one.
func comparisons(simulated bool) []comparison {
	var all []comparison
	for _, key := range benchKeys {
		suffix, level, ratio := "", mainLevel, key.minRatio
		if simulated {
			suffix, level, ratio = simulatedSuffix, key.simulatedLevel, key.simulatedRatio
		}
		if level > 0 {
			all = append(all, comparison{
				name: key.name + " over direct, rate" + suffix, minRatio: ratio,
				direct: measurement{key.direct() + suffix, level}, signet: measurement{key.issuing() + suffix, level},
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
		all = append(all, target{name: c.name, measurement: c.signet, dividedBy: c.direct, figure: rateOf, atLeast: true, required: c.minRatio})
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

// meanSince returns the signatures per Vault request since earlier, or zero if there were none.
func (b batchTotals) meanSince(earlier batchTotals) float64 {
	if b.requests == earlier.requests {
		return 0
	}
	return (b.signatures - earlier.signatures) / (b.requests - earlier.requests)
}
