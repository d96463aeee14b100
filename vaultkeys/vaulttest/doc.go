// Package vaulttest provides an in-memory fake of Vault's transit engine, with real keys and
// signatures. It reproduces the behavior that Signet depends on: pinned key versions,
// minimum versions, per-item batch errors, and the reset to version 1 when a key is
// recreated. Package transittest checks that the fake behaves like a real Vault.
//
//	vault := vaulttest.New(nil)
//	vault.CreateKey("signet-es256", "ecdsa-p256")
//	rings := vaultkeys.NewRings(vaultkeys.RingsConfig{Vault: vault, ...})
//
// The signet binary can use the fake over HTTP; see [Fake.ServeHTTP].
//
// The fake does not implement Vault tokens, encryption or audit logs. Its only support for
// policies is [Fake.Strict].
package vaulttest
