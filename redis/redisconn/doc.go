// Package redisconn connects to a single Redis server, to the primary that Sentinels name, or
// to a Redis Cluster, and checks the servers' settings. The redisstate and refresh packages
// define what is stored.
//
// Start at [Open] in client.go. It returns a go-redis client, with dialers and hooks that keep
// the client on the current primary, because a former primary lacks the latest revocations.
//
// # Finding the primary
//
// With Sentinel, the dialer in primary.go polls the Sentinels (sentinel.go), and vote.elect
// chooses among their responses (vote.go). roster.go says which Sentinels exist and so how large
// a majority is, and groups.go detects addresses that lead to unrelated Sentinels.
//
// For a single server, hostname.go follows a DNS name to another address. With either, readonly.go
// retires all connections after a READONLY error. A cluster is left to go-redis, except that
// topology.go chooses the command that reads its slots. dials.go and conns.go manage individual
// connections.
//
// # Running commands
//
// errors.go classifies errors and suggests remedies, memory.go measures how full Redis is, and
// identity.go reads what tells whether a server may have lost data.
// Package redisconn/redispipe lets concurrent callers share round trips.
//
// # Checking settings
//
// [CheckServer] in check.go finds the settings that put sessions at risk, for `signet check` and
// `signet init`. The service logs such findings when it starts (findings.go), and keeps watching
// eviction and persistence (watch.go).
package redisconn
