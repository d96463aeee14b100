package vaultcheck_test

import (
	"errors"
	"testing"

	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultcheck"
)

// A held probe must neither pass as allowed nor be followed by more requests for approval.
func TestHeldProbeEndsCheck(t *testing.T) {
	f := newFixture(t)
	f.keeper.fail = map[string]error{"transit/keys/" + f.cfg.Spec.Rings[0].Name + "/config": vaultapi.ErrNeedsApproval}
	if _, err := vaultcheck.Run(t.Context(), f.cfg); !errors.Is(err, vaultapi.ErrNeedsApproval) {
		t.Errorf("got %v, want ErrNeedsApproval", err)
	}
}
