package signqueue

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// minInFlight is enough to keep one Vault core busy: Vault processes one request while
	// Signet validates the previous response.
	minInFlight = 2
	// maxInFlight is enough to keep 16 cores busy even with a round trip of 30 ms.
	maxInFlight = 64
	// rateLimitPause is how long the in-flight limit stays at its minimum after Vault
	// rate-limits a request. The pause is long because each attempt to raise the limit may
	// exhaust the quota again.
	rateLimitPause = 10 * time.Minute
	// blockThreshold is how long Vault must rate-limit every request before the replica
	// counts as blocked. An exhausted quota normally admits requests again within a second,
	// but a quota with block_interval rejects the client's address for that whole interval.
	blockThreshold = 5 * time.Second
	// blockPause replaces rateLimitPause once the replica has been blocked, because each
	// attempt to raise the limit may then cause an outage rather than a delay.
	blockPause = 24 * time.Hour
)

// An inFlightLimiter adapts the number of concurrent requests to the number of idle Vault
// cores.
//
// Vault signs a batch sequentially on one core. While Vault has idle cores, it is faster to
// send many concurrent requests. Otherwise a few large requests are better, because they
// cost less per signature. To tell these cases apart, the limiter estimates each request's
// latency from the fastest responses so far. A request that takes much longer must have
// waited for a core.
type inFlightLimiter struct {
	floor, ceiling float64
	block          *replicaBlock

	mu             sync.Mutex
	current        float64
	fastest        time.Duration // zero until the first response
	fastestPerItem time.Duration
	pausedUntil    time.Time // see rateLimitPause
	rateLimited    streak    // reset by a response or a timeout
}

// A replicaBlock records the pause that follows a block (see blockPause). The limiters of all
// rings share it, because Vault blocks the replica's address rather than one key.
type replicaBlock struct{ pausedUntil atomic.Pointer[time.Time] }

func (b *replicaBlock) paused() bool {
	until := b.pausedUntil.Load()
	return until != nil && time.Now().Before(*until)
}

// A streak holds the times of the first and the last of consecutive rate-limited requests.
type streak struct{ first, last time.Time }

func (s streak) blocked() bool { return s.last.Sub(s.first) >= blockThreshold }

// newInFlightLimiter returns a limiter that is fixed at inFlight, or adaptive if inFlight
// is zero.
func newInFlightLimiter(inFlight int, block *replicaBlock) *inFlightLimiter {
	floor := float64(cmp.Or(inFlight, minInFlight))
	return &inFlightLimiter{floor: floor, ceiling: float64(cmp.Or(inFlight, maxInFlight)), block: block, current: floor}
}

func (l *inFlightLimiter) limit() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return int(l.current)
}

// observe adjusts the limit, given the number of items in a batch and how long the batch
// took. The limit rises only if constrained is true, which means that the [lane] could have
// made use of a higher limit.
func (l *inFlightLimiter) observe(items int, d time.Duration, constrained bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.rateLimited = streak{}
	perItem := d / time.Duration(items)
	l.fastest = min(d, cmp.Or(l.fastest, d))
	l.fastestPerItem = min(perItem, cmp.Or(l.fastestPerItem, perItem))
	expected := l.fastest + time.Duration(items-1)*l.fastestPerItem

	const step = 0.25 // per response, so a full round of responses changes the limit by 25%
	switch {
	case l.block.paused():
		l.current = l.floor
	case d <= expected*3/2:
		if constrained && !time.Now().Before(l.pausedUntil) {
			l.current = min(l.ceiling, l.current+step)
		}
	case l.current > l.floor:
		l.current = max(l.floor, l.current-step)
	default: // slow even at the minimum limit, so Vault or the network has become slower
		l.fastest += l.fastest / 100
		l.fastestPerItem += l.fastestPerItem / 100
	}
}

// observeRateLimit drops the limit to its minimum. This results in fewer, larger requests,
// which helps because Vault's quotas count requests rather than signatures.
//
// It returns true once per block (see blockThreshold), unless the limit is fixed.
func (l *inFlightLimiter) observeRateLimit() (newlyBlocked bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	// Nothing is known about a long gap without requests, so it starts a new streak.
	if now.Sub(l.rateLimited.last) >= blockThreshold {
		l.rateLimited = streak{first: now, last: now}
	}
	wasBlocked := l.rateLimited.blocked()
	l.rateLimited.last = now
	if l.rateLimited.blocked() {
		until := now.Add(blockPause)
		l.block.pausedUntil.Store(&until)
	}
	l.current, l.pausedUntil = l.floor, now.Add(rateLimitPause)
	adaptive := l.floor < l.ceiling
	return adaptive && l.rateLimited.blocked() && !wasBlocked
}

// observeTimeout drops the limit to its minimum. This keeps few items in flight while the
// [batchSizer] searches for a size that works, which matters because an item that times out
// is retried only once.
func (l *inFlightLimiter) observeTimeout() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.current = l.floor
	l.rateLimited = streak{}
}
