package keyadmin

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"signet/vaultkeys"
)

const (
	// readTimeout limits the reads that plan a revocation. A rate-limited read would otherwise
	// be retried for as long as Vault blocks the caller.
	readTimeout = 30 * time.Second
	// shortReadTimeout applies once a forced revocation knows a kid. Together with
	// planningTime and successorTimeout, it gets the kid on the list within 15 seconds.
	shortReadTimeout = 5 * time.Second
	// deriveTimeout is how long a forced revocation waits for HS256 kids that Redis has too.
	deriveTimeout = 2 * time.Second
)

// unhurried is the hurried argument of every read but those that plan a forced revocation.
const unhurried = false

// ringStates holds the rings that were read for a plan, by name. An unreadable ring is nil.
type ringStates map[string]*ringState

// readRings adds the given rings to states, skipping those that it already has. The reads run
// concurrently, because a stalled write to one key blocks the reads of that key. If hurried is
// set, the remaining reads get only shortReadTimeout once any ring has been read.
func (o *Operator) readRings(ctx context.Context, states ringStates, rings []vaultkeys.RingConfig, timeout time.Duration, hurried bool) error {
	rings = slices.DeleteFunc(slices.Clone(rings), func(ring vaultkeys.RingConfig) bool {
		_, done := states[ring.Name]
		return done
	})

	ctx, cancel := o.withVaultTimeout(ctx, timeout)
	defer cancel(nil)

	results, errs := make([]*ringState, len(rings)), make([]error, len(rings))
	var wg sync.WaitGroup
	for i := range rings {
		wg.Go(func() {
			results[i], errs[i] = o.readRingAfterKIDs(ctx, &rings[i], hurried)
			if hurried && errs[i] == nil {
				o.expireAfter(ctx, cancel, shortReadTimeout)
			}
		})
	}
	wg.Wait()

	for i := range rings {
		states[rings[i].Name] = results[i]
	}
	return errors.Join(errs...)
}

// readRingAfterKIDs is like readRing, but loads the recorded kids first. In the other order, a
// version that is created in between would look like one that Vault has lost.
func (o *Operator) readRingAfterKIDs(ctx context.Context, ring *vaultkeys.RingConfig, hurried bool) (*ringState, error) {
	recorded, loadErr := o.loadKIDs(ctx, &o.cfg.Shared, ring.Name)
	state, err := o.readRing(ctx, ring, hurried)
	if err != nil {
		return nil, err
	}
	state.noteRedisError(kidsUnavailableNote, loadErr)
	state.recordedKIDs = func() map[int]string { return recorded }
	return state, nil
}
