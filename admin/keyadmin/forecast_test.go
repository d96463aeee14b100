package keyadmin_test

import (
	"slices"
	"testing"
	"time"

	"signet/admin/keyadmin"
	"signet/vaultkeys/lifecycle"
)

// The times that `signet keys list` shows must match those on the status page, which uses
// [lifecycle.RingState.Forecast]. The test compares them over six rotations.
func TestListAgreesWithStatus(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var observations lifecycle.Observations
	var deactivatedAt time.Time // as seen by the status page
	for end := f.now.Add(6 * period); f.now.Before(end); f.advance(time.Minute) {
		ring := ringFromListing(f.list())
		observations.Observe(ring, f.now, f.now)
		steps := (&lifecycle.RingState{Ring: ring, Policy: policy, Now: f.now, Observations: &observations}).Plan(0)
		if step := firstDue(steps, f.now); step != nil {
			f.runKeeperStep(*step, ring)
			if step.Kind == lifecycle.Deactivate {
				deactivatedAt = f.now
			}
		}

		listing := f.list()
		ring = ringFromListing(listing)
		forecast := map[int]lifecycle.Timeline{}
		pageState := lifecycle.RingState{Ring: ring, Policy: policy, Now: f.now}
		if !deactivatedAt.IsZero() {
			pageState.DeactivatedAt = func(int) lifecycle.Estimate { return lifecycle.Estimate{At: deactivatedAt} }
		}
		for _, times := range pageState.Forecast() {
			forecast[times.Version] = times
		}
		for _, v := range listing.Rings[0].Versions {
			if v.State == lifecycle.Retired {
				continue
			}
			for entry, times := range map[string]struct{ listed, forecast time.Time }{
				"signs from":  {v.SignsFrom.At, forecast[v.Version].Activates},
				"signs until": {v.SignsUntil.At, forecast[v.Version].Superseded},
				"retires at":  {v.RetiresAt.At, forecast[v.Version].Retires},
			} {
				if times.listed.IsZero() { // the listing gives a reason instead of a time
					continue
				}
				// Forecast assumes that each step runs as soon as it is due. However, this
				// test runs steps up to a minute late, and recordDelay is added to the
				// deactivation times in Redis.
				const tolerance = time.Minute + recordDelay
				if times.listed.Sub(times.forecast).Abs() > tolerance {
					t.Errorf("at %v, version %d, %s: listing has %v, forecast has %v", f.now, v.Version, entry, times.listed, times.forecast)
				}
			}
		}
	}
	if latest := f.state("es").Latest; latest < 6 {
		t.Errorf("got %d versions, want at least 6", latest)
	}
}

func ringFromListing(listing *keyadmin.Listing) lifecycle.Ring {
	ring := listing.Rings[0].Ring
	ring.Versions = nil
	for _, v := range slices.Backward(listing.Rings[0].Versions) { // listed newest first
		if v.State != lifecycle.Retired {
			ring.Versions = append(ring.Versions, lifecycle.Version{Number: v.Version, CreatedAt: v.CreatedAt.Time})
		}
	}
	return ring
}

func firstDue(steps []lifecycle.Step, now time.Time) *lifecycle.Step {
	for i := range steps {
		if !steps[i].Due.After(now) {
			return &steps[i]
		}
	}
	return nil
}

func (f *fixture) runKeeperStep(step lifecycle.Step, ring lifecycle.Ring) {
	f.t.Helper()
	switch step.Kind {
	case lifecycle.Rotate:
		f.vault.Rotate("es")
	case lifecycle.Deactivate:
		f.setMinimums("es", minimums{MinDec: ring.MinLive(), MinEnc: step.Version})
	case lifecycle.Retire:
		f.setMinimums("es", minimums{MinDec: step.Version, MinEnc: ring.MinEncryption})
	case lifecycle.RetireAgain, lifecycle.Trim:
		f.t.Fatalf("unexpected step %+v", step)
	}
}
