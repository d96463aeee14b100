// Package vaultapitest tests how vaultapi.Conn handles logins, leases and errors, using a
// real Vault. Call it from a test:
//
//	vaultapitest.Run(t, integration.NewVault(t))
//
// To run a single check:
//
//	go test -run TestVaultConnectionConforms/Unsealed/RevokeOnExit ./integration
//
// The unit tests in vaultapi use a fake Vault to cover hour-long leases and responses that
// a real Vault does not produce on demand. Package transittest covers the transit engine.
package vaultapitest
