package htmlpage

import (
	"math"
	"testing"
)

func TestAbbreviate(t *testing.T) {
	for n, want := range map[uint64]string{
		1: "1", 99: "99", 999: "990", 1000: "1k", 1599: "1.5k", 123_456: "120k", 1_100_000: "1.1M", 7e12: "7T", math.MaxUint64: "18E",
	} {
		if got := abbreviate(n); got != want {
			t.Errorf("abbreviate(%d) = %q, want %q", n, got, want)
		}
	}
}
