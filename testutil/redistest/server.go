// Package redistest starts real Redis servers for tests, with the program redis-server. If this
// program is not installed, the test is skipped, or fails if SIGNET_TEST_STRICT is set. With -short
// the test is always skipped.
//
// For integration tests see package integration: it has servers that many tests share, servers in
// containers, and a substitute for machines without redis-server.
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

// Server returns the address of a server that other tests may use at the same time: the one in
// SIGNET_TEST_REDIS_ADDR. If this variable is empty, Server starts a new server like Start. A test that
// needs a server for itself must call Start.
func Server(t testing.TB) string {
	t.Helper()
	if addr := os.Getenv("SIGNET_TEST_REDIS_ADDR"); addr != "" {
		realtest.Use(t, "a Redis server")
		return addr
	}
	return Start(t)
}

// Start starts a server for this test alone, and returns its address. The server ends with the test,
// and writes no data to disk.
//
// args are arguments of redis-server, in which PORT is replaced by the port of the server, for example
// in "--tls-port", "PORT". If no argument is PORT, the server uses the port for plain TCP.
func Start(t testing.TB, args ...string) string {
	t.Helper()
	return StartProcess(t, args...).Addr
}

// usedPorts contains the ports that FreePort has returned, so that it returns none of them again.
var usedPorts sync.Map

// FreePort returns a TCP port of this machine on which nothing listens.
//
// The port is below 32,768, because Linux uses the ports from there on for outgoing connections. Tests
// open thousands of those, and one of them might take the port before the server listens on it.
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
		listener, err := net.Listen("tcp", "127.0.0.1:"+port) //nolint:noctx // closed at once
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

// Open returns a client with the options that Signet uses. The client is closed when the test ends.
func Open(t testing.TB, c redisstate.Config) redis.UniversalClient {
	t.Helper()
	client, err := redisstate.Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// Now returns the time by the server's clock.
func Now(t testing.TB, client redis.UniversalClient) time.Time {
	t.Helper()
	now, err := client.Time(t.Context()).Result()
	if err != nil {
		t.Fatalf("asking redis for the time: %v", err)
	}
	return now
}

// Wait waits until the duration d has passed by the server's clock.
func Wait(t testing.TB, client redis.UniversalClient, d time.Duration) {
	t.Helper()
	until := Now(t, client).Add(d)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for Now(t, client).Before(until) {
		<-tick.C
	}
}
