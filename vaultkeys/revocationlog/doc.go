// Package revocationlog keeps a bounded log of revocations in Vault's KV engine (version 2), so
// that Redis can lose them without consequence. `go doc ./redis/redisstate` has the rules by which a
// replica applies the log to Redis.
//
//	the stored format                    segment.go
//	the status, remedies and metrics     status.go
//	queuing and sharing writes           log.go
//	one write, and making room for it    write.go
//	letting a slow writer through        turn.go
//	reading the log from a position      replay.go
//	erasing, checking and replacing it   maintain.go
//
// # Rules
//
//  1. The secret PATH/head holds the newest entries, the revoked kids, and the time of the last
//     logout of all users. Every change reads the head, and replaces it with check-and-set.
//  2. Only Vault's active node accepts a write, whereas a standby can serve a stale read. A
//     [Head] that [Log.Append] returns therefore has everything that was acknowledged before the
//     call, and one that [Log.Read] returns may not.
//  3. A full head is copied to the secret PATH/N, where N is its number modulo the number of
//     slots, before the next head replaces it. One slot is always unused, so the copy never
//     overwrites a segment that the head still counts.
//  4. When the slots are used up, the oldest segment is dropped. The head then records which of
//     its unexpired entries came last, so that [Head.Lost] can say whom that affects.
//  5. Each write has a random tag, and each log a random ID. A [Position] includes both, so it
//     never passes for a position in a restored or replaced log, which is replayed from its start.
//  6. An entry is erased once it has expired, and so have all entries in its own segment and the
//     earlier ones. Expiry needs both this host's clock and Vault's to agree.
//  7. A malformed entry, or a time that is over an hour ahead of both clocks, is discarded.
//  8. A change that Vault has not confirmed stays in a bounded queue, until a later write succeeds.
//
// The log needs the capabilities create, read and update on PATH/*.
package revocationlog
