// Package vaultinit prepares Vault for Signet. It creates the engines, and the keys,
// policies and roles that package vaultspec defines.
//
// `signet vault init` calls [Run] with an operator's token. Run is idempotent, and never
// rotates or deletes a key.
//
// # How Vault is prepared
//
// Start at [Run] in init.go, which takes these steps:
//
//  1. planner.plan (planner.go) compares Vault with the configuration, and returns a step for
//     each mount, key, policy and role. It only reads, so if it finds a problem, nothing changes.
//  2. report.apply performs the steps' writes and prints their results. A dry run only prints.
//  3. Run saves the AppRole credentials that were requested (credentials.go), and prints the
//     public keys of the jwts profiles (jwts.go).
//
// Each planner_*.go file plans or checks one subject: keys, policies, auth methods and roles, the
// revocation log, or a move to another mount. sharing.go detects a new configuration that would join an existing
// deployment. readafterwrite.go retries requests that reach a lagging standby. items.go and
// diff.go lay out the report.
//
// # Tickets
//
// Without a connection, Run prints a shell script for the team that runs Vault. The script*.go
// files produce it, starting at Config.printScript in script_print.go. That function runs the
// same planner against a commandRecorder, which acts as an empty Vault and turns each write
// into a command of the Vault CLI. The recorder also decides which failures stop the script.
// What the planner would read in a real Vault, the script reads when it runs: see script_guards.go,
// script_algorithm.go, script_roles.go and script_keyoperator.go.
package vaultinit
