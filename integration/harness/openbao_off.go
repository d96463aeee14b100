//go:build !openbao

package harness

// OpenBao reports whether the harness starts OpenBao in place of Vault.
const OpenBao = false
