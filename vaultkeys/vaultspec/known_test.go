package vaultspec_test

import (
	"slices"
	"testing"

	"signet/signer"
	"signet/testutil"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultspec"
)

// KnownPolicies must include the policies that earlier releases wrote. Otherwise `signet
// audit reconcile` would report those writes as misuse. When you change a template, keep
// the old version in templates/released.
func TestReleasedPolicies(t *testing.T) {
	cfg := vaultspec.Spec{Rings: []vaultkeys.RingConfig{{Name: "signet-es256", Algorithm: signer.ES256}}}
	knownPolicies, err := vaultspec.KnownPolicies(cfg)
	if err != nil {
		t.Fatal(err)
	}
	for file, name := range map[string]string{
		"issuer": "signet-issuer", "issuer.2": "signet-issuer", "keeper": "signet-keeper", "auditor": "signet-auditor", "auditor.2": "signet-auditor",
	} {
		t.Run(file, func(t *testing.T) {
			text := testutil.ReadFile(t, "testdata/released/"+file+".hcl")
			if !slices.Contains(knownPolicies, vaultspec.Policy{Name: name, Text: string(text)}) {
				t.Errorf("KnownPolicies lacks a version of %s from an earlier release", name)
			}
		})
	}
}
