// Package keys tests key rotation and revocation, and the conformance of vaulttest.Fake,
// against a real Vault.
package keys
