// Package stack runs Signet and its dependencies on one machine. It starts Vault and Redis,
// writes a demo configuration, runs `signet vault init` and `signet serve`, and stops all
// the servers together.
//
// The caller supplies the function that starts Vault, so this package does not link in
// Vault. It does not import Signet either. Instead, it runs the signet binary as a user
// would.
package stack
