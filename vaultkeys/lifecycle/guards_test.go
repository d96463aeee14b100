package lifecycle_test

import (
	"testing"
	"time"

	"signet/vaultkeys/lifecycle"
)

// Version 2 is revoked and version 1 is deactivated. Only PlanReplacement, which limits its
// rate, may rotate such a ring.
func TestNoPlanWithoutSigningVersion(t *testing.T) {
	t.Parallel()
	created := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	s := lifecycle.RingState{
		Ring:         lifecycle.Ring{Latest: 2, MinEncryption: 2, Versions: []lifecycle.Version{{Number: 1, CreatedAt: created}}},
		Policy:       lifecycle.Policy{RotationPeriod: time.Hour},
		Now:          created.Add(2 * time.Hour),
		Observations: &lifecycle.Observations{},
	}
	if steps := s.Plan(0); len(steps) != 0 {
		t.Errorf("got steps %+v, want none", steps)
	}
}
