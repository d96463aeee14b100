// Package auditing tests the `signet audit` commands against real replicas and a real
// Vault. These commands reconcile Vault's audit log with the issuance records. A replica
// records each signature before requesting it from Vault, and records the outcome
// afterward. Legitimate traffic must produce no findings, even with outages and retries,
// and every misuse must be detected.
package auditing
