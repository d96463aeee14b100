// Package failover tests how Signet handles Redis failovers, with both Sentinel and
// Cluster. The tests kill Redis primaries under load and check these invariants:
//
//   - A session may be lost only if it was created during an outage's loss window, the
//     period in which the primary may acknowledge writes that are never replicated. The
//     window opens when the test writes a marker key and every Redis replica confirms the
//     write (using WAIT). Replication is ordered, so all earlier writes are safe. The
//     window closes when the killed process exits.
//   - A refresh token has exactly one successor, no matter how often it is presented. At
//     the end of a test, a session's newest token works and all older tokens are rejected.
//   - The only responses that callers see are a 200, a 503 with Retry-After, and a 400
//     invalid_grant for a lost session. After a 503, they can retry with the same token.
//   - Every Signet replica recovers soon after Redis accepts writes again.
//
// Other tests make Redis lose data while users keep logging out. No confirmed revocation may be
// undone, and no later login may be ended. Those in rollback_test.go also take Vault back and kill
// replicas, in an order that the flag -rollback.seed decides. Those in outage_test.go check tokens
// while Redis is down.
package failover
