// Package redistest starts real Redis servers for tests. Tests are skipped under -short or
// if redis-server is not installed, unless SIGNET_TEST_STRICT is set.
//
// Package integration provides shared servers, containers, and a fallback for machines
// without redis-server.
package redistest

import (
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/redisstate"
	"signet/testutil/realtest"
)

// Server returns SIGNET_TEST_REDIS_ADDR, a server that other tests may share, or calls
// Start if it is unset. Tests that need a dedicated server must call Start.
func Server(t testing.TB) string {
	t.Helper()
	if addr := os.Getenv("SIGNET_TEST_REDIS_ADDR"); addr != "" {
		realtest.Use(t, "a Redis server")
		return addr
	}
	return Start(t)
}

// Start starts a dedicated server without persistence for the duration of the test and
// returns its address.
//
// args are passed to redis-server with PORT replaced by the server's port, as in
// "--tls-port", "PORT". If no argument is PORT, the port serves plain TCP.
func Start(t testing.TB, args ...string) string {
	t.Helper()
	return StartProcess(t, args...).Addr
}

// usedPorts keeps FreePort from returning a port twice.
var usedPorts sync.Map

// FreePort returns an unused local TCP port. It stays below Linux's ephemeral range (32768
// and up), where one of the tests' thousands of outgoing connections could take the port
// before the server binds it.
func FreePort(t testing.TB) string {
	t.Helper()
	const (
		lowest   = 15_000
		highest  = 31_999
		attempts = 100
	)
	var lastErr error
	for range attempts {
		port := strconv.Itoa(lowest + rand.IntN(highest-lowest+1))
		listener, err := net.Listen("tcp", "127.0.0.1:"+port) //nolint:noctx // closed immediately
		if err != nil {
			lastErr = err
			continue
		}
		_ = listener.Close()
		if _, used := usedPorts.LoadOrStore(port, true); !used {
			return port
		}
	}
	t.Fatalf("finding a free port: %v", lastErr)
	return ""
}

// Open returns a client configured like Signet's and closes it when the test ends.
func Open(t testing.TB, c redisstate.Config) redis.UniversalClient {
	t.Helper()
	client, err := redisstate.Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// Now returns the server's current time.
func Now(t testing.TB, client redis.UniversalClient) time.Time {
	t.Helper()
	now, err := client.Time(t.Context()).Result()
	if err != nil {
		t.Fatalf("reading Redis time: %v", err)
	}
	return now
}

// Wait blocks until d has elapsed on the server's clock.
func Wait(t testing.TB, client redis.UniversalClient, d time.Duration) {
	t.Helper()
	until := Now(t, client).Add(d)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for Now(t, client).Before(until) {
		<-tick.C
	}
}
