package humanize_test

import (
	"math"
	"strings"
	"testing"
	"time"

	"signet/internal/humanize"
)

func TestThousands(t *testing.T) {
	t.Parallel()
	for n, want := range map[uint64]string{
		0: "0", 7: "7", 999: "999", 1000: "1,000", 12_000: "12,000", 100_000: "100,000", 1_234_567: "1,234,567",
		math.MaxUint64: "18,446,744,073,709,551,615",
	} {
		if got := humanize.Thousands(n); got != want {
			t.Errorf("Thousands(%d) = %q, want %q", n, got, want)
		}
	}
}

func TestPlural(t *testing.T) {
	t.Parallel()
	for n, want := range map[int]string{0: "0 batches", 1: "1 batch", 2: "2 batches", 1001: "1,001 batches"} {
		if got := humanize.Plural(n, "batch", "batches"); got != want {
			t.Errorf("Plural(%d) = %q, want %q", n, got, want)
		}
	}
}

func TestTime(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, time.March, 1, 0, 30, 5, 999, time.FixedZone("CET", 3600))
	if got, want := humanize.Time(at), "2026-02-28 23:30:05"; got != want {
		t.Errorf("Time = %q, want %q", got, want)
	}
	if got, want := humanize.TimeWithZone(at), "2026-02-28 23:30:05 UTC"; got != want {
		t.Errorf("TimeWithZone = %q, want %q", got, want)
	}
}

func TestList(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{"": "", "a": "a", "a b": "a, b", "a b c": "a, b and 1 more"} {
		t.Run(values, func(t *testing.T) {
			t.Parallel()
			if got := humanize.List(strings.Fields(values), 2); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
