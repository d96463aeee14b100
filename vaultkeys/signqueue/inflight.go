package signqueue

import (
	"cmp"
	"sync"
	"time"

	"signet/signer"
)

const (
	// minInFlight keeps one Vault core busy: Vault processes one request while Signet
	// validates the response to the other.
	minInFlight = 2
	// maxInFlight keeps 16 cores busy even with a round trip of 30 ms.
	maxInFlight = 64
	// rateLimitPause is how long the limit stays at its minimum after Vault rate-limited a
	// request. It is long because each attempt to raise the limit may exhaust the quota.
	rateLimitPause = 10 * time.Minute
)

// cheap reports whether a signature with alg costs Vault far less than the request that
// carries it, about 65 µs against 640 µs. Splitting such a batch would multiply Vault's
// CPU time and audit log volume, so lanes for these algorithms exceed minInFlight only
// when their batches are full.
func cheap(alg signer.Algorithm) bool {
	return alg == signer.ES256 || alg == signer.EdDSA || alg == signer.HS256
}

// An inFlightLimiter adapts the number of concurrent requests to the number of idle Vault cores.
//
// Vault signs a batch sequentially on one core. While it has idle cores, many concurrent
// requests are faster. Otherwise a few large requests are better, because they cost less
// per signature. Latency tells the cases apart: if a request takes much longer than the
// fastest ones predict, it had to wait for a core.
type inFlightLimiter struct {
	floor, ceiling float64

	mu             sync.Mutex
	current        float64
	fastest        time.Duration // zero until the first response
	fastestPerItem time.Duration
	pausedUntil    time.Time // see rateLimitPause
}

// newInFlightLimiter returns a limiter that is fixed at inFlight, or adaptive if inFlight
// is zero.
func newInFlightLimiter(inFlight int) *inFlightLimiter {
	floor := float64(cmp.Or(inFlight, minInFlight))
	return &inFlightLimiter{floor: floor, ceiling: float64(cmp.Or(inFlight, maxInFlight)), current: floor}
}

func (l *inFlightLimiter) limit() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return int(l.current)
}

// observe adjusts the limit, given the number of items in a batch and how long the batch
// took. The limit rises only if constrained is true, which means that the lane could have
// made use of a higher limit.
func (l *inFlightLimiter) observe(items int, d time.Duration, constrained bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	perItem := d / time.Duration(items)
	l.fastest = min(d, cmp.Or(l.fastest, d))
	l.fastestPerItem = min(perItem, cmp.Or(l.fastestPerItem, perItem))
	expected := l.fastest + time.Duration(items-1)*l.fastestPerItem
	const step = 0.25 // changes the limit by a quarter per round of responses
	switch {
	case d <= expected*3/2:
		if constrained && !time.Now().Before(l.pausedUntil) {
			l.current = min(l.ceiling, l.current+step)
		}
	case l.current > l.floor:
		l.current = max(l.floor, l.current-step)
	default: // concurrency is not the cause, so Vault or the network has become slower
		l.fastest += l.fastest / 100
		l.fastestPerItem += l.fastestPerItem / 100
	}
}

// observeRateLimit falls back to few, large requests, because Vault's quotas count
// requests rather than signatures.
func (l *inFlightLimiter) observeRateLimit() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.current, l.pausedUntil = l.floor, time.Now().Add(rateLimitPause)
}

// observeTimeout resets the limit. Timed-out items get only one retry, so few of them
// should be in flight while the batch sizer searches for a size that works.
func (l *inFlightLimiter) observeTimeout() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.current = l.floor
}
