//go:build !openbao

package integration

// OpenBao reports whether the harness starts OpenBao in place of Vault.
const OpenBao = false
