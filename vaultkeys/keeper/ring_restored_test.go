package keeper_test

import (
	"testing"
	"time"

	"signet/signer"
)

// Between two reads of a keeper, a restore lets version 1 sign again, and another keeper replaces
// and deactivates it. min_encryption_version has not fallen, but version 1 has new tokens.
func TestWaitRestartsAfterMissedRestore(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		algorithm signer.Algorithm
		seen      []minimums // each after a rotation
	}{
		"while version 1 was retiring":  {signer.ES256, []minimums{{MinDec: 1, MinEnc: 2}}},
		"after version 2 was retired":   {signer.ES256, []minimums{{MinDec: 2, MinEnc: 2}, {MinDec: 3, MinEnc: 3}}},
		"HS256, whose kids are unknown": {signer.HS256, []minimums{{MinDec: 2, MinEnc: 2}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, nonRotatingRing("r", c.algorithm))
			backup := f.vault.Backup("r")
			k := f.newKeeper(f.vault)
			for _, m := range c.seen {
				f.vault.Rotate("r")
				f.setMinimums("r", m)
				f.runFor(k, retirementDelay-2*time.Minute)
			}

			f.vault.Restore("r", backup)
			f.vault.Rotate("r")
			f.setMinimums("r", minimums{MinDec: 1, MinEnc: 2})

			if got := f.runUntilChange(k, "r", 2*retirementDelay); got < retirementDelay {
				t.Errorf("version 1 was retired after %v, want at least %v", got, retirementDelay)
			}
			f.wantState("r", state{Latest: 2, MinDec: 2, MinEnc: 2})
		})
	}
}
