package refresh_test

import (
	"sync"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"signet/refresh/refreshtest"
	"signet/testutil/redistest"
)

// TestMiniredis runs the conformance suite against miniredis, so it does not need a Redis
// server.
func TestMiniredis(t *testing.T) {
	t.Parallel()
	refreshtest.Run(t, startMiniredis)
}

// startMiniredis starts a miniredis server whose clock moves only when the harness's
// Advance function is called.
func startMiniredis(t *testing.T) refreshtest.Harness {
	t.Helper()
	server := miniredis.RunT(t)
	var mu sync.Mutex
	now := time.UnixMilli(1_800_000_000_123).UTC()
	server.SetTime(now)
	client := dial(t, server.Addr())
	return refreshtest.Harness{
		Redis: client, TimeUnit: 30 * time.Second, HasFakeClock: true,
		Now: func() time.Time {
			mu.Lock()
			defer mu.Unlock()
			return now
		},
		Advance: func(d time.Duration) {
			mu.Lock()
			defer mu.Unlock()
			now = now.Add(d)
			server.SetTime(now)   // sets the result of the TIME command
			server.FastForward(d) // deletes expired keys
		},
	}
}

// dial returns a client that meets the requirements of refresh.Config.Redis. Its timeouts
// are long enough for a busy machine.
func dial(t *testing.T, addr string) *redis.Client {
	t.Helper()
	const timeout = 10 * time.Second
	client := redis.NewClient(&redis.Options{
		Addr: addr, MaxRetries: -1, ContextTimeoutEnabled: true,
		DialTimeout: timeout, ReadTimeout: timeout, WriteTimeout: timeout, PoolTimeout: timeout,
	})
	t.Cleanup(func() {
		if err := client.Close(); err != nil {
			t.Errorf("closing the client: %v", err)
		}
	})
	return client
}

// TestRedis runs the conformance suite against a real Redis server. If redis-server is not
// installed, the test is skipped, or fails if SIGNET_TEST_STRICT is set.
func TestRedis(t *testing.T) {
	t.Parallel()
	addr := redistest.Server(t)
	refreshtest.Run(t, func(t *testing.T) refreshtest.Harness { return newRedisHarness(t, addr) })
}

// newRedisHarness returns a harness for a real Redis server. Its Advance function has to
// wait in real time, so the grace period is short.
func newRedisHarness(t *testing.T, addr string) refreshtest.Harness {
	t.Helper()
	client := dial(t, addr)
	return refreshtest.Harness{
		Redis: client, TimeUnit: 2 * time.Second, HasMemoryUsage: true,
		Advance: func(d time.Duration) {
			t.Helper()
			redistest.Wait(t, client, d)
		},
	}
}
