// Package cli provides the code that all commands share: the root command, exit codes,
// flags, output, prompts, and access to Vault with the operator's token.
package cli
