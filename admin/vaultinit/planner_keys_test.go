package vaultinit_test

import (
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
)

func TestEditedAlgorithmLeadsToASecondRing(t *testing.T) {
	t.Parallel()
	for name, fresh := range map[string]bool{"existing configuration": false, "new configuration": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			mustRun(t, f, nil)

			_, err := run(t, f, func(cfg *vaultinit.Config) {
				cfg.Rings, cfg.Fresh = []vaultkeys.RingConfig{{Name: "web", Algorithm: signer.ES384}, twoRings[1]}, fresh
			})

			wantError(t, err, "has type")
			expect.Equal(t, "advises a second ring", strings.Contains(err.Error(), transit.RingInUseRemedy), !fresh)
		})
	}
}

func TestRecreatingTheMACKeyWarns(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		deleted, macKey string
		want            bool
	}{
		"deleted MAC key": {deleted: "signet-refresh", want: true},
		"deleted ring":    {deleted: "web"},
		"renamed MAC key": {macKey: "signet-refresh-2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			first := mustRun(t, f, nil)
			delete(f.stored, "transit/keys/"+c.deleted)

			out := mustRun(t, f, func(cfg *vaultinit.Config) { cfg.MACKey, cfg.NarrowPolicies, cfg.DryRun = c.macKey, true, true })

			expect.Equal(t, "the first run warns", strings.Contains(first, transit.DeletedMACKey), false)
			expect.Equal(t, "the plan warns", strings.Contains(out, transit.DeletedMACKey), c.want)
		})
	}
}
