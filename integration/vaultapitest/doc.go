// Package vaultapitest tests vaultapi.Conn's logins, leases and errors against a real Vault.
//
//	vaultapitest.Run(t, integration.NewVault(t))
//
// To run one check: go test -run TestVaultConnectionConforms/Open/RevokeOnExit ./integration
//
// The unit tests in vaultapi use a fake Vault, for hour-long leases and for responses that a
// real Vault does not produce on demand. Package transittest covers the transit engine.
package vaultapitest
