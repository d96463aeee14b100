//go:build go1.27

package vaulttest_test

import (
	"testing"

	"signet/vaultkeys/transit/transittest"
	"signet/vaultkeys/vaulttest"
)

func TestFakeConformsWithMLDSA(t *testing.T) {
	t.Parallel()
	if transittest.HasMLDSA(t, vaulttest.New(nil)) {
		t.Error("the fake Vault Community created an ML-DSA key")
	}
	for name, server := range map[string]vaulttest.Server{"OpenBao": vaulttest.OpenBao, "VaultEnterprise": vaulttest.VaultEnterprise} {
		f := vaulttest.New(nil)
		f.Server = server
		t.Run(name, func(t *testing.T) { transittest.RunMLDSA(t, f) })
	}
}
