// Package vaulttest provides an in-memory fake of Vault's transit engine, with real keys and
// signatures. It reproduces the behavior that Signet depends on: pinned key versions,
// minimum versions, per-item batch errors, and recreated keys restarting at version 1.
// Package transittest checks it for conformance with a real Vault.
//
//	vault := vaulttest.New(nil)
//	vault.CreateKey("signet-es256", "ecdsa-p256")
//	rings := vaultkeys.NewRings(vaultkeys.RingsConfig{Vault: vault, ...})
//
// The signet binary can use the fake over HTTP; see [Fake.ServeHTTP].
//
// Tokens, policies (except for [Fake.Strict]), encryption and audit logs are not
// implemented.
package vaulttest
