// Package cli holds what all commands share: flags, output, prompts, exit errors and the operator's login to Vault.
package cli
