package grouped_test

import (
	"math"
	"testing"

	"signet/internal/grouped"
)

func TestThousands(t *testing.T) {
	t.Parallel()
	for n, want := range map[uint64]string{
		0: "0", 7: "7", 999: "999", 1000: "1,000", 12_000: "12,000", 100_000: "100,000", 1_234_567: "1,234,567",
		math.MaxUint64: "18,446,744,073,709,551,615",
	} {
		if got := grouped.Thousands(n); got != want {
			t.Errorf("Thousands(%d) = %q, want %q", n, got, want)
		}
	}
}

func TestPlural(t *testing.T) {
	t.Parallel()
	for n, want := range map[int]string{0: "0 batches", 1: "1 batch", 2: "2 batches", 1001: "1,001 batches"} {
		if got := grouped.Plural(n, "batch", "batches"); got != want {
			t.Errorf("Plural(%d) = %q, want %q", n, got, want)
		}
	}
}
