package clocktest_test

import (
	"testing"
	"time"

	"signet/testutil/clocktest"
)

func TestStepWall(t *testing.T) {
	t.Parallel()
	for _, d := range []time.Duration{time.Hour, -time.Hour} {
		clock := clocktest.New(time.Now())
		before := clock.Now()
		clock.StepWall(d)
		after := clock.Now()
		if got := after.Sub(before); got != 0 {
			t.Errorf("StepWall(%v) moved the monotonic clock by %v, want 0", d, got)
		}
		if got := after.Round(0).Sub(before.Round(0)); got != d {
			t.Errorf("StepWall(%v) moved the wall clock by %v", d, got)
		}
	}
}
