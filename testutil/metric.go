package testutil

import (
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// MetricSum adds up the named counter or gauge over all series that have every one of the given
// label values. Label names are ignored. MetricSum returns 0 if no series matches.
func MetricSum(tb testing.TB, g prometheus.Gatherer, name string, values ...string) (sum float64) {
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
			labelValues := map[string]bool{}
			for _, label := range m.GetLabel() {
				labelValues[label.GetValue()] = true
			}
			isMissing := func(value string) bool { return !labelValues[value] }
			if !slices.ContainsFunc(values, isMissing) {
				sum += m.GetCounter().GetValue() + m.GetGauge().GetValue() // the getter for the other type returns 0
			}
		}
	}
	return sum
}
