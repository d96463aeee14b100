package clocktest_test

import (
	"testing"
	"time"

	"signet/testutil/clocktest"
)

// TestSet: setting a clock moves the wall clock, and not the monotonic clock.
func TestSet(t *testing.T) {
	t.Parallel()
	for _, d := range []time.Duration{time.Hour, -time.Hour} {
		clock := clocktest.New(time.Now())
		before := clock.Now()
		clock.StepWall(d)
		after := clock.Now()
		if got := after.Sub(before); got != 0 {
			t.Errorf("set by %v: %v passed by the monotonic clock, want 0", d, got)
		}
		if got := after.Round(0).Sub(before.Round(0)); got != d {
			t.Errorf("set by %v: the wall clock moved by %v", d, got)
		}
	}
}
