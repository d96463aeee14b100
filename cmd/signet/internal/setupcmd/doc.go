// Package setupcmd implements `signet init` and `signet vault`, which set up a deployment and
// maintain its access to Vault. It handles flags, prompts and messages, and leaves the work to
// other packages: setup generates the files, vaultinit prepares Vault, vaultcheck verifies it,
// and secretid manages SecretIDs.
//
// # signet init
//
// The init*.go files implement this command. Start at runInit in init.go, which chooses the
// mode. An ordinary installation takes these steps:
//
//  1. It loads signet.yaml, or generates one from the flags and the user's answers
//     (init_questions.go).
//  2. It writes the configuration (init_files.go) and prepares Vault (init_vault.go).
//  3. It adds the first client, checks Vault and Redis, and prints the next steps
//     (init_print.go).
//
// With --ticket, the command prints a script instead of contacting Vault. With --for, it writes
// an archive for another host (init_otherhost.go, and init_auditor.go for the audit host).
//
// # signet vault
//
//	vault init        vault.go; `signet init` calls its vaultInit too
//	vault check       vault_check.go; `signet init` calls its checkVault too
//	vault secret-id   vault_secretid.go, and a vault_secretid_*.go file for each subcommand
//
// Both `secret-id new` and `secret-id unwrap` install this host's SecretID with appRole.write,
// which tests a login before it replaces the old file.
package setupcmd
