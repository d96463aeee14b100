package keyadmin_test

import (
	"slices"
	"testing"
	"time"

	"signet/admin/keyadmin"
	"signet/vaultkeys/lifecycle"
)

// TestListAgreesWithStatus: through six rotations the listing must have the same times as the page /status,
// which takes them from [lifecycle.RingState.Forecast].
func TestListAgreesWithStatus(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var keeper lifecycle.Observations
	var fencedAt time.Time // when min_encryption_version last rose, as the page /status knows it
	for end := f.now.Add(6 * period); f.now.Before(end); f.advance(time.Minute) {
		ring := ringOfListing(f.list())
		keeper.Observe(ring, f.now, f.now)
		steps := (&lifecycle.RingState{Ring: ring, Policy: policy, Now: f.now, Observations: &keeper}).Plan(0)
		if step := firstDue(steps, f.now); step != nil {
			f.take(*step, ring)
			if step.Kind == lifecycle.Deactivate {
				fencedAt = f.now
			}
		}

		listing := f.list()
		ring = ringOfListing(listing)
		drawn := map[int]lifecycle.Timeline{}
		page := lifecycle.RingState{Ring: ring, Policy: policy, Now: f.now}
		if !fencedAt.IsZero() {
			page.DeactivatedAt = func(int) lifecycle.Estimate { return lifecycle.Estimate{At: fencedAt} }
		}
		for _, times := range page.Forecast() {
			drawn[times.Version] = times
		}
		for _, v := range listing.Rings[0].Versions {
			if v.State == lifecycle.Retired {
				continue
			}
			for what, times := range map[string]struct{ listed, drawn time.Time }{
				"signs from":  {v.SignsFrom.At, drawn[v.Version].Activates},
				"signs until": {v.SignsUntil.At, drawn[v.Version].Superseded},
				"retires at":  {v.RetiresAt.At, drawn[v.Version].Retires},
			} {
				if times.listed.IsZero() { // the listing has a reason instead of a time
					continue
				}
				// Forecast assumes that a keeper does each step when the step is due, but this test does it up to a
				// minute later. The listing takes the time of a fence from Redis, which notes it later by noteDelay.
				const tolerance = time.Minute + noteDelay
				if times.listed.Sub(times.drawn).Abs() > tolerance {
					t.Errorf("at %v version %d, %s: listed as %v, drawn at %v", f.now, v.Version, what, times.listed, times.drawn)
				}
			}
		}
	}
	if latest := f.state("es").Latest; latest < 6 {
		t.Errorf("only %d versions were made", latest)
	}
}

func ringOfListing(listing *keyadmin.Listing) lifecycle.Ring {
	ring := listing.Rings[0].Ring
	ring.Versions = nil
	for _, v := range slices.Backward(listing.Rings[0].Versions) { // the listing has the newest version first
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

func (f *fixture) take(step lifecycle.Step, ring lifecycle.Ring) {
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
