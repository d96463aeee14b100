package clitest

import (
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"signet/clients"
	"signet/redis/redisconn"
	"signet/redis/redisstate"
	"signet/signer"
	"signet/testutil"
	"signet/testutil/redistest"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
)

// NewReplica returns a function that reports for one replica, as if it had been running for a while
// and had loaded the given clients file.
func NewReplica(t *testing.T, redis *miniredis.Miniredis, name string) (report func(clientsFile string)) {
	t.Helper()
	store := NewReporter(t, redis)
	return func(clientsFile string) {
		registry, err := clients.Open(clients.Config{Path: testutil.TempFile(t, "clients.yaml", clientsFile), Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Error(err)
			return
		}
		digester := clients.Digester{Registry: registry}
		store(redisstate.Report{Name: name, Version: "1.0", Issuer: "https://tokens.example.com", Clients: digester.Digests(), Roster: registry.Roster()})
	}
}

// NewReporter returns a function that stores one replica's report, as if it had been running for a
// while.
func NewReporter(t *testing.T, redis *miniredis.Miniredis) (store func(redisstate.Report)) {
	t.Helper()
	client := redistest.Open(t, redisconn.Config{Addresses: []string{redis.Addr()}, Timeout: time.Minute})
	reporter := redisstate.New(redisstate.StateConfig{Redis: client}).Replicas.Reporter()
	return func(report redisstate.Report) {
		if err := reporter.Store(t.Context(), report); err != nil {
			t.Error(err)
		}
		redis.HSet("signet:seen:replicas", "since", "1")
	}
}

// RecordKID stores the kid of the ring "es" in Redis, as a replica does, and returns it.
func (d *Deployment) RecordKID(t *testing.T) string {
	t.Helper()
	ring := &vaultkeys.RingConfig{Name: "es", Algorithm: signer.ES256}
	read, err := vaultkeys.ReadRing(t.Context(), d.Vault, transit.Paths{Mount: "transit"}, ring, time.Now)
	if err != nil {
		t.Fatal(err)
	}
	version := read.ListedVersions[0]
	d.Redis.HSet("signet:kids:es", strconv.Itoa(version.Version), version.KID)
	return version.KID
}
