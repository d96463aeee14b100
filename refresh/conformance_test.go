package refresh_test

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"signet/testutil/redistest"
)

// runConformance runs the conformance suite for refresh.Store, calling open for each test.
// Each conformance_*_test.go file registers its tests in a map keyed by subtest name. To run
// a single test:
//
//	go test -run TestMiniredis/GraceExpires ./refresh
//
// Real network faults are tested in linear_test.go and in integration/core/failover.
func runConformance(t *testing.T, open func(t *testing.T) harness) {
	t.Helper()
	// With t.Parallel, a test would hold one of the few parallel slots while it waits for a
	// real clock. Here it gives up its slot instead, so that all the waiting overlaps.
	slots := make(chan struct{}, runtime.GOMAXPROCS(0))
	var tests sync.WaitGroup
	defer tests.Wait()
	for _, group := range []map[string]func(*fixture){
		basicTests, graceTests, unservedTests, lateTests, rollbackTests, concurrencyTests, expiryTests, keyTests, tamperTests,
		secrecyTests, faultTests, revokeTests, indexTests, listTests, revokedBeforeTests, loginTests, modelTests, guardTests,
		bindTests, historyTests, linkTests,
	} {
		for name, test := range group {
			slots <- struct{}{}
			release := sync.OnceFunc(func() { <-slots })

			tests.Go(func() {
				defer release()
				t.Run(name, func(t *testing.T) {
					h := open(t)
					if advance := h.Advance; !h.HasFakeClock {
						h.Advance = func(d time.Duration) {
							release()
							advance(d)
						}
					}

					test(newFixture(t, h))
				})
			})
		}
	}
}

// TestMiniredis runs the conformance suite against miniredis, so it does not need a Redis
// server.
func TestMiniredis(t *testing.T) {
	t.Parallel()
	runConformance(t, startMiniredis)
}

// startMiniredis starts a miniredis server whose clock moves only when the harness's
// Advance function is called.
func startMiniredis(t *testing.T) harness {
	t.Helper()
	server := miniredis.RunT(t)
	var mu sync.Mutex
	now := time.UnixMilli(1_800_000_000_123).UTC()
	server.SetTime(now)
	client := dial(t, server.Addr())
	return harness{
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
	runConformance(t, func(t *testing.T) harness { return newRedisHarness(t, addr) })
}

// newRedisHarness returns a harness for a real Redis server. Its Advance function has to
// wait in real time, so the time unit is only as long as a busy machine requires.
func newRedisHarness(t *testing.T, addr string) harness {
	t.Helper()
	client := dial(t, addr)
	return harness{
		Redis: client, TimeUnit: 4 * time.Second, HasMemoryUsage: true,
		Advance: func(d time.Duration) {
			t.Helper()
			redistest.Wait(t, client, d)
		},
	}
}
