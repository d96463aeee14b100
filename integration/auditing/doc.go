// Package auditing tests `signet audit` against real replicas and a real Vault. The commands
// reconcile Vault's audit log with the issuance records, in which replicas record each signature
// before requesting it and the outcome afterward. Legitimate traffic, including outages and
// retries, must produce no findings, and every misuse must be detected.
package auditing
