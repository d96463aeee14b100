// Package vaultapitest uses a real Vault to test how vaultapi.Conn handles logins, leases
// and errors. Call it from a test:
//
//	vaultapitest.Run(t, integration.NewVault(t))
//
// To run a single check:
//
//	go test -run TestVaultConnectionConforms/Unsealed/RevokeOnExit ./integration
//
// The unit tests in vaultapi use a fake Vault to cover hour-long leases, as well as
// responses that a real Vault does not produce on demand. Package transittest covers the
// transit engine.
package vaultapitest
