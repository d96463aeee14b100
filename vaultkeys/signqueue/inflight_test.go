package signqueue

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/testutil"
)

func TestInFlightLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const configured = 8
		adaptive, fixed := newInFlightLimiter(0, &replicaBlock{}), newInFlightLimiter(configured, &replicaBlock{})

		respond := func(responses, items int, d time.Duration) func(*inFlightLimiter) {
			return func(l *inFlightLimiter) {
				for range responses {
					l.observe(items, d, items > 1)
				}
			}
		}

		respondQuickly := respond(300, 4, 2*time.Millisecond)
		// rateLimit rejects a request every second for d.
		rateLimit := func(d time.Duration) func(*inFlightLimiter) {
			return func(l *inFlightLimiter) {
				l.observeRateLimit()
				for range d / time.Second {
					time.Sleep(time.Second)
					l.observeRateLimit()
				}
			}
		}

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
			{name: "rate limit", action: rateLimit(0), want: minInFlight},
			{name: "during the rate limit pause", delay: rateLimitPause - time.Second, action: respondQuickly, want: minInFlight},
			{name: "after the pause", delay: time.Second, action: respondQuickly, want: maxInFlight},
			{name: "short run of rate limits", action: rateLimit(blockThreshold - time.Second), want: minInFlight},
			{name: "after the short run", delay: rateLimitPause, action: respondQuickly, want: maxInFlight},
			{name: "block", action: rateLimit(blockThreshold), want: minInFlight},
			{name: "after the block", delay: rateLimitPause, action: respondQuickly, want: minInFlight},
			{name: "isolated rate limit after the block", action: rateLimit(0), want: minInFlight},
			{name: "almost a day after the block", delay: blockPause - rateLimitPause - time.Minute, action: respondQuickly, want: minInFlight},
			{name: "a day after the block", delay: time.Minute, action: respondQuickly, want: maxInFlight},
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

func TestBlockDetection(t *testing.T) {
	for name, c := range map[string]struct {
		inFlight int
		// events has one character per second: x is a rate limit, o a response, t a
		// timeout, and a space is a second without requests.
		events string
		want   int // number of blocks reported
	}{
		"four seconds":       {events: "xxxxx"},
		"five seconds":       {events: "xxxxxx", want: 1},
		"long block":         {events: "xxxxxxxxxxxxxxxxxxxx", want: 1},
		"two blocks":         {events: "xxxxxxoxxxxxx", want: 2},
		"callers back off":   {events: "xxx   xxx", want: 1},
		"shared quota":       {events: "xxoxxoxxoxxoxx"},
		"timeout in between": {events: "xxxtxxx"},
		"idle in between":    {events: "x     x     x"},
		"fixed limit":        {events: "xxxxxxxxxx", inFlight: minInFlight},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, got := newInFlightLimiter(c.inFlight, &replicaBlock{}), 0

				for _, event := range c.events {
					switch event {
					case 'x':
						if l.observeRateLimit() {
							got++
						}
					case 'o':
						l.observe(1, time.Millisecond, false)
					case 't':
						l.observeTimeout()
					}

					time.Sleep(time.Second)
				}

				if got != c.want {
					t.Errorf("got %d blocks, want %d", got, c.want)
				}
			})
		})
	}
}

// Vault blocks the replica's address, so a ring that was idle during a block must not probe.
func TestBlockPausesEveryRing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var block replicaBlock
		busy, idle := newInFlightLimiter(0, &block), newInFlightLimiter(0, &block)
		for !busy.observeRateLimit() {
			time.Sleep(time.Second)
		}
		for _, wantProbe := range []bool{false, true} {
			time.Sleep(blockPause * 2 / 3)
			for range 100 {
				idle.observe(4, time.Millisecond, true)
			}
			if got := idle.limit(); (got > minInFlight) != wantProbe {
				t.Errorf("got a limit of %d, want a limit above %d: %t", got, minInFlight, wantProbe)
			}
		}
	})
}

// Two requests in flight stay within the quota, and more exceed it. The first probe for a
// higher limit therefore causes an outage, which must not recur until the next day.
func TestQuotaWithBlockInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log testutil.LogBuffer
		v := scenario{key: es384, cores: 16, roundTrip: 150 * time.Millisecond, callers: 16, quota: 25, blockInterval: 10 * time.Second}.newVault()
		v.logger = slog.New(slog.NewTextHandler(&log, nil))
		sign := v.newQueue(t)

		for _, step := range []struct {
			name       string
			delay      time.Duration
			wantOutage bool
			wantLogged int
		}{
			{name: "first probe", wantOutage: true, wantLogged: 1},
			{name: "an hour later", delay: time.Hour, wantLogged: 1},
			{name: "a day later", delay: blockPause, wantOutage: true, wantLogged: 2},
		} {
			time.Sleep(step.delay)
			if m := v.measureBetween(t.Context(), 0, 20*time.Second, sign); (m.failed > 0) != step.wantOutage {
				t.Errorf("%s: got %v, want outage = %v", step.name, m, step.wantOutage)
			}
			if got := strings.Count(log.String(), "set signing.in_flight"); got != step.wantLogged {
				t.Errorf("%s: the advice was logged %d times, want %d", step.name, got, step.wantLogged)
			}
		}
	})
}
