package clitest

import (
	"log/slog"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"signet/clients"
	"signet/redisconn"
	"signet/redisstate"
	"signet/testutil"
	"signet/testutil/redistest"
)

// NewReplica returns a function that reports for one replica, as if it had been running for a while
// and had loaded the given clients file.
func NewReplica(t *testing.T, redis *miniredis.Miniredis, name string) (report func(clientsFile string)) {
	t.Helper()
	client := redistest.Open(t, redisconn.Config{Addresses: []string{redis.Addr()}, Timeout: time.Minute})
	reporter := redisstate.New(redisstate.StateConfig{Redis: client}).Replicas.Reporter()
	return func(clientsFile string) {
		registry, err := clients.Open(clients.Config{Path: testutil.TempFile(t, "clients.yaml", clientsFile), Logger: slog.New(slog.DiscardHandler)})
		if err == nil {
			digester := clients.Digester{Registry: registry}
			err = reporter.Store(t.Context(), redisstate.Report{Name: name, Version: "1.0", Clients: digester.Digests()})
		}
		if err != nil {
			t.Error(err)
		}
		redis.HSet("signet:seen:replicas", "since", "1")
	}
}
