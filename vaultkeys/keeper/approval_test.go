package keeper_test

import (
	"strings"
	"testing"

	"signet/vaultkeys/vaultapi"
)

func TestHeldRotationStaysDue(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	k := f.newKeeper(f.vault)
	f.Advance(period)
	writes := 0
	f.vault.Fail(func(op, _ string) error {
		if op != "write" {
			return nil
		}
		writes++
		return vaultapi.ErrNeedsApproval
	})
	const rounds = 3
	for range rounds {
		f.wantRoundError(k, vaultapi.ErrNeedsApproval)
		f.Advance(interval)
	}
	if log := f.log.String(); writes != rounds || strings.Contains(log, "keeper: rotate") || !strings.Contains(log, "denied") {
		t.Errorf("got %d writes, want one per round, and a denial in the log instead of a rotation:\n%s", writes, log)
	}
	f.vault.Fail(nil)
	if got := f.runUntilChange(k, "es", period); got != interval {
		t.Errorf("rotated after %v, want the next round", got)
	}
}
