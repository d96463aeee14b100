package signqueue

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestInFlightLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const configured = 8
		adaptive, fixed := newInFlightLimiter(0), newInFlightLimiter(configured)
		respond := func(responses, items int, d time.Duration) func(*inFlightLimiter) {
			return func(l *inFlightLimiter) {
				for range responses {
					l.observe(items, d, items > 1)
				}
			}
		}
		respondQuickly := respond(300, 4, 2*time.Millisecond)
		for _, step := range []struct {
			name  string
			after time.Duration
			do    func(*inFlightLimiter)
			want  int
		}{
			{name: "single caller", do: respond(300, 1, time.Millisecond), want: minInFlight},
			{name: "idle cores", do: respondQuickly, want: maxInFlight},
			{name: "requests wait for a core", do: respond(250, 4, 8*time.Millisecond), want: minInFlight},
			{name: "round trip grows permanently", do: respond(600, 4, 30*time.Millisecond), want: maxInFlight},
			{name: "timeout", do: (*inFlightLimiter).observeTimeout, want: minInFlight},
			{name: "recovery", do: respondQuickly, want: maxInFlight},
			{name: "rate limit", do: (*inFlightLimiter).observeRateLimit, want: minInFlight},
			{name: "during the pause", after: rateLimitPause - time.Second, do: respondQuickly, want: minInFlight},
			{name: "after the pause", after: time.Second, do: respondQuickly, want: maxInFlight},
		} {
			time.Sleep(step.after)
			step.do(adaptive)
			step.do(fixed)
			if got := adaptive.limit(); got != step.want {
				t.Errorf("%s: got limit %d, want %d", step.name, got, step.want)
			}
			if got := fixed.limit(); got != configured {
				t.Errorf("%s: got fixed limit %d, want %d", step.name, got, configured)
			}
		}
	})
}
