// Package redisstate stores the [State] that Signet replicas share in Redis. None of it is
// secret. The refresh package stores sessions separately.
//
// Start at state.go. Each field of a State is one kind of data, whose type has the Redis keys and
// the commands for it. The types store facts, and leave decisions to their callers, mainly the
// issuer and vaultkeys packages.
//
// # What is stored
//
//	revoked access tokens, single-use IDs      [Denylist] in denylist.go
//	revoked key versions                       [Revocations] in revoked.go
//	each key version's kid                     [KIDs] in kids.go
//	the keepers' lease, and times of rotation  keeper.go
//	the default key ring                       [DefaultRing] in defaultring.go
//	a lock for each key ring                   ringlocks.go
//	the use of keys and of credentials         usage.go, clientuses.go
//	what each running replica has loaded       [Replicas] in replicas.go
//
// # When Redis goes back
//
// A failover, a crash, an eviction or a restore can lose writes. A [Guard] ensures that an
// acknowledged revocation holds unless Vault loses it too, with the log in package revocationlog.
// Each primary has a cursor, which names the last write of the log that it has. Redis replicates
// and saves writes in order, so whatever takes its data back takes the cursor back too.
//
//  1. A revocation is written to Redis, then to the log, then to Redis again, and only then
//     acknowledged (record.go). A server that goes back before the last write receives it then. One
//     that goes back later catches up with a log that has it.
//  2. A request may rely only on servers that were trusted from its start to its end (guard.go).
//     Revocations need no trust.
//  3. A server is untrusted at first, and whenever its identity changes, its cursor goes back, it
//     evicts keys, or it rejects an entry. Each new connection reads the identity before its first
//     request (servers.go), and the rest is checked every second.
//  4. To trust a server, a replica writes the log's head, which proves that it has the end of the
//     log. It applies the entries after the cursor, and moves the cursor (catchup.go). All of this
//     must follow the last reason for distrust. A trusted server catches up in the same way, but
//     with a head that was only read.
//  5. The whole log is applied if it lacks the cursor's position, after evictions have stopped for
//     ten seconds, and to a changed server that may evict or is part of a cluster.
//  6. If the log has dropped an unexpired entry after the cursor, the cursor gains a time before
//     which everything on that server counts as revoked ([Guard.Lost]).
//  7. The cursor and the log's head both hold the time of the last logout of all users. Whichever
//     has the earlier time receives the later one.
//  8. In a cluster, each primary catches up by itself, and a failure of another does not stop it.
//     When slots move, every primary inherits each fault once, and any time from rule 6.
//  9. A Redis replica accepts no writes, so it is trusted once its primary's cursor arrives.
//
// A loss that breaks no connection is noticed within a second if it takes the cursor back, and
// otherwise when the head is next read, within ten seconds. Shards behind a proxy share one cursor,
// so the loss of one of them can go unnoticed.
//
// # When Redis is full
//
// When Redis is out of memory, the Lua function in full.go still lets revocations through. The
// [Canary] detects that Redis rejects writes (canary.go), and the [MemoryGauge] reports how full
// it is (memory.go).
package redisstate
