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
			name   string
			delay  time.Duration
			action func(*inFlightLimiter)
			want   int
		}{
			{name: "single caller", action: respond(300, 1, time.Millisecond), want: minInFlight},
			{name: "idle cores", action: respondQuickly, want: maxInFlight},
			{name: "requests wait for a core", action: respond(250, 4, 8*time.Millisecond), want: minInFlight},
			{name: "round-trip time rises permanently", action: respond(600, 4, 30*time.Millisecond), want: maxInFlight},
			{name: "timeout", action: (*inFlightLimiter).observeTimeout, want: minInFlight},
			{name: "recovery", action: respondQuickly, want: maxInFlight},
			{name: "rate limit", action: (*inFlightLimiter).observeRateLimit, want: minInFlight},
			{name: "during the rate limit pause", delay: rateLimitPause - time.Second, action: respondQuickly, want: minInFlight},
			{name: "after the pause", delay: time.Second, action: respondQuickly, want: maxInFlight},
		} {
			time.Sleep(step.delay)
			step.action(adaptive)
			step.action(fixed)
			if got := adaptive.limit(); got != step.want {
				t.Errorf("%s: got limit %d, want %d", step.name, got, step.want)
			}
			if got := fixed.limit(); got != configured {
				t.Errorf("%s: got fixed limit %d, want %d", step.name, got, configured)
			}
		}
	})
}
