package httpapi_test

import (
	"testing"
	"time"

	"signet/httpapi"
)

func TestWarningIsRepeatedHourly(t *testing.T) {
	t.Parallel()
	var limiter httpapi.WarningLimiter
	start := time.Now()
	for n, want := range []bool{true, false, true, false, true} {
		if after := time.Duration(n) * 30 * time.Minute; limiter.Allow(start.Add(after)) != want {
			t.Errorf("after %s: got %t, want %t", after, !want, want)
		}
	}
}
