package signqueue

import (
	"cmp"
	"sync"
	"time"

	"signet/signer"
)

const (
	// minInFlight keeps one core of Vault busy: it processes one request while the other's
	// response is validated.
	minInFlight = 2
	// maxInFlight keeps 16 cores busy even with a round trip of 30 ms.
	maxInFlight = 64
	// rateLimitPause is how long the limit stays at its minimum after Vault rate-limited a
	// request. It is long because each attempt to raise the limit may exhaust the quota.
	rateLimitPause = 10 * time.Minute
)

// cheap reports whether a signature with alg costs Vault far less than the request that
// carries it, about 65 µs against 640 µs. Splitting such a batch would multiply Vault's
// CPU time and audit log volume, so these keys exceed minInFlight only with full batches.
func cheap(alg signer.Algorithm) bool {
	return alg == signer.ES256 || alg == signer.EdDSA || alg == signer.HS256
}

// An inFlightLimiter adapts the number of concurrent requests to Vault's idle cores.
//
// Vault signs a batch sequentially on one core. Requests should therefore be many while
// it has idle cores, and otherwise few and large, which costs less per signature. Latency
// tells the cases apart: a response that is much slower than the fastest ones predict has
// waited for a core.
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
	default: // concurrency is not the cause, so Vault has become slower or more distant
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
// should be at stake while the batch sizer searches for a size that works.
func (f *inFlightLimiter) observeTimeout() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.current = f.floor
}
