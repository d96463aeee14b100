// Package vault tests provisioning, authentication and the least privilege of each Vault
// identity against a real Vault.
package vault
