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

func (f *inFlightLimiter) limit() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return int(f.current)
}

// observe adjusts the limit after a batch of the given size took d. The limit rises only
// if constrained is set, meaning that a higher limit would have been used.
func (f *inFlightLimiter) observe(items int, d time.Duration, constrained bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	perItem := d / time.Duration(items)
	f.fastest = min(d, cmp.Or(f.fastest, d))
	f.fastestPerItem = min(perItem, cmp.Or(f.fastestPerItem, perItem))
	expected := f.fastest + time.Duration(items-1)*f.fastestPerItem
	const step = 0.25 // changes the limit by a quarter per round of responses
	switch {
	case d <= expected*3/2:
		if constrained && !time.Now().Before(f.pausedUntil) {
			f.current = min(f.ceiling, f.current+step)
		}
	case f.current > f.floor:
		f.current = max(f.floor, f.current-step)
	default: // concurrency is not the cause, so Vault or the network has become slower
		f.fastest += f.fastest / 100
		f.fastestPerItem += f.fastestPerItem / 100
	}
}

// observeRateLimit falls back to few, large requests, because Vault's quotas count
// requests rather than signatures.
func (f *inFlightLimiter) observeRateLimit() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.current, f.pausedUntil = f.floor, time.Now().Add(rateLimitPause)
}

// observeTimeout resets the limit. Timed-out items get only one retry, so few of them
// should be in flight while the batch sizer searches for a size that works.
func (f *inFlightLimiter) observeTimeout() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.current = f.floor
}
