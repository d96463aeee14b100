// Package failover kills Redis primaries under load, with Sentinel and Cluster, and checks
// these invariants:
//
//   - A session may be lost only if it was created during an outage's loss window, when the
//     primary may acknowledge unreplicated writes. The window opens when the test writes a
//     marker that every Redis replica confirms (WAIT). Replication is ordered, so all earlier
//     writes are safe. The window closes when the killed process exits.
//   - A refresh token has exactly one successor, however often it is presented. At the end, a
//     session's newest token works and all older ones are rejected.
//   - Callers see only 200, 503 with Retry-After or, for a lost session, 400 invalid_grant.
//     After a 503 they can retry with the same token.
//   - Every Signet replica recovers soon after Redis accepts writes again.
package failover
