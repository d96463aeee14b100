package signqueue

import (
	"sync"
	"time"

	"signet/signer"
	"signet/vaultkeys/transitparams"
)

// A batchSizer adapts the batch size to Vault's latency. Signing speed varies widely: 128
// signatures take milliseconds with ECDSA P-256 but can exceed the timeout with RSA-4096.
// New callers have to wait for the in-flight request, so the batch size shrinks when a
// batch takes more than a quarter of the timeout, and grows otherwise.
//
// If batches of different sizes are almost equally slow, the batch size is not the cause.
// Vault's audit log may be on a slow disk, for example. In that case the batch size grows,
// because splitting the work into more batches would take even longer.
type batchSizer struct {
	max int

	mu       sync.Mutex
	limit    int
	lastSlow sample // reset by a fast response
}

type sample struct {
	items   int
	elapsed time.Duration
}

// scalesWithSize compares s with the previous sample and reports whether latency appears to
// depend on batch size. It returns true if prev is the zero sample.
func (s sample) scalesWithSize(prev sample) bool {
	smaller, larger := s, prev
	if prev.items < s.items {
		smaller, larger = prev, s
	}
	return prev == sample{} || larger.elapsed > smaller.elapsed*4/3
}

// initialSlowBatchSize is small enough for 4096-bit RSA keys.
const initialSlowBatchSize = 8

func newBatchSizer(alg signer.Algorithm, batchMax int) *batchSizer {
	params := transitparams.Of(alg, 0)
	if params.MaxBatch > 0 {
		batchMax = min(batchMax, params.MaxBatch)
	}
	s := &batchSizer{max: batchMax, limit: batchMax}
	if params.Cost == transitparams.Slow {
		s.limit = min(batchMax, initialSlowBatchSize)
	}
	return s
}

func (s *batchSizer) size() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.limit
}

func (s *batchSizer) observe(items int, d, timeout time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()

	fast := d <= timeout/4
	underfilled := 2*items <= s.limit
	latest := sample{items: items, elapsed: d}
	switch {
	case fast:
		s.lastSlow = sample{}
		if items >= s.limit {
			s.limit = min(s.max, s.limit+max(1, s.limit/4))
		}
	case underfilled, items > s.limit:
		// This sample does not indicate how batches at the current limit would perform.
	case latest.scalesWithSize(s.lastSlow):
		s.lastSlow = latest
		s.limit = max(1, items/2)
	case d > timeout/2: // doubling the size could cause a timeout
		s.limit = max(items, s.lastSlow.items)
		s.lastSlow = latest
	default:
		s.limit = min(s.max, 2*items)
		s.lastSlow = latest
	}
}

// observeTimeout reduces the batch size sharply. Items that time out are retried only once,
// so batches must be small enough to succeed even if Vault is now much slower. After a
// brief outage, the batch size recovers within about ten responses.
func (s *batchSizer) observeTimeout(items int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limit = max(1, min(s.limit, items/8))
}
