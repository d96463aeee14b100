// Package cli provides what all commands share: the root command, exit codes, flags, output,
// prompts and Vault access with the operator's token.
package cli
