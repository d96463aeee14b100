package main

import (
	"fmt"
	"slices"
)

// A spread is the median and range of a value over all rounds.
type spread struct {
	Median float64 `json:"median"`
	Min    float64 `json:"min"`
	Max    float64 `json:"max"`
}

// spreadOf returns the spread of values, which must not be empty.
func spreadOf(values []float64) spread {
	sorted := slices.Sorted(slices.Values(values))
	n := len(sorted)
	return spread{Median: (sorted[(n-1)/2] + sorted[n/2]) / 2, Min: sorted[0], Max: sorted[n-1]}
}

func spreadBy(rounds []round, metric func(round) float64) spread {
	values := make([]float64, 0, len(rounds))
	for _, r := range rounds {
		values = append(values, metric(r))
	}
	return spreadOf(values)
}

// ratios divides one measurement by another, round by round, and returns the spread of the
// results. Pairing the rounds cancels out changes in the machine's speed. Rounds with a
// missing value are skipped, and if no rounds remain, ratios returns the zero spread.
func ratios(numerators, denominators []round, metric func(round) float64) spread {
	var values []float64
	for i := range min(len(numerators), len(denominators)) {
		numerator, denominator := metric(numerators[i]), metric(denominators[i])
		if numerator > 0 && denominator > 0 {
			values = append(values, numerator/denominator)
		}
	}
	if len(values) == 0 {
		return spread{}
	}
	return spreadOf(values)
}

// format formats the median and range with a verb such as "%.0f".
func (s spread) format(verb string) string {
	return fmt.Sprintf(verb+" ("+verb+"-"+verb+")", s.Median, s.Min, s.Max)
}
