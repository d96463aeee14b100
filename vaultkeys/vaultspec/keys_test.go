package vaultspec_test

import (
	"strings"
	"testing"

	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultspec"
)

func TestRemedySaysWhatANewNameCosts(t *testing.T) {
	t.Parallel()
	spec := vaultspec.Spec{
		Rings:  []vaultkeys.RingConfig{{Name: "web", Algorithm: signer.ES256}},
		MACKey: "mac",
		JWTs:   vaultspec.KeysOf([]signer.Profile{{Key: "okta", Algorithm: signer.ES256}}),
	}
	costs := map[string]string{"web": transit.RingInUseRemedy, "mac": "logs out all users", "okta": "the new public key"}

	for _, key := range spec.Keys() {
		t.Run(key.Name, func(t *testing.T) {
			derived := key.Remedy(&transit.KeyData{Derived: true}, "RENAME")
			exportable := key.Remedy(&transit.KeyData{Exportable: true}, "RENAME")

			for name, cost := range costs {
				expect.Equal(t, "states the cost for "+name, strings.Contains(derived, cost), name == key.Name)
			}
			expect.Equal(t, "remedy for an exportable key", exportable,
				"this cannot be changed on an existing key: "+transit.ExportedKeyRemedy+"; otherwise, RENAME")
		})
	}
}
