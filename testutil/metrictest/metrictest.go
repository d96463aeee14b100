// Package metrictest reads the values of metrics in tests.
package metrictest

import (
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// Sum returns the total of the counter or gauge series that have all of the given label
// values, regardless of label name. It returns 0 if none match.
func Sum(tb testing.TB, g prometheus.Gatherer, name string, values ...string) (sum float64) {
	tb.Helper()
	families, err := g.Gather()
	if err != nil {
		tb.Fatal(err)
	}
	for _, family := range families {
		if family.GetName() != name {
			continue
		}
		for _, m := range family.GetMetric() {
			has := map[string]bool{} // label values of the series
			for _, label := range m.GetLabel() {
				has[label.GetValue()] = true
			}
			isMissing := func(value string) bool { return !has[value] }
			if !slices.ContainsFunc(values, isMissing) {
				sum += m.GetCounter().GetValue() + m.GetGauge().GetValue() // at least one is zero
			}
		}
	}
	return sum
}
