package redispipe_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
	"signet/redis/redisconn/redispipe"
	"signet/testutil"
	"signet/testutil/redistest"
)

// configFor returns a configuration for addr with a timeout that is long enough for a busy
// machine.
func configFor(addr string) redisconn.Config {
	return redisconn.Config{Addresses: []string{addr}, Timeout: 10 * time.Second}
}

// Concurrent callers must each receive their own responses. They must also share round
// trips, except on a cluster, where batching is disabled.
func TestCallersGetOwnResponses(t *testing.T) {
	t.Parallel()
	servers := map[string]func(*testing.T) redis.UniversalClient{
		"miniredis": func(t *testing.T) redis.UniversalClient {
			return redistest.Open(t, configFor(miniredis.RunT(t).Addr()))
		},
		"redis": func(t *testing.T) redis.UniversalClient {
			return redistest.Open(t, configFor(redistest.Server(t)))
		},
		"cluster": func(t *testing.T) redis.UniversalClient {
			cluster := redistest.StartCluster(t, redistest.ClusterConfig{Masters: 3})
			c := configFor(cluster.Masters[0].Addr)
			c.Cluster = true
			return redistest.Open(t, c)
		},
	}

	for name, start := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := start(t)
			counter := &tripCounter{}
			if standaloneClient, ok := server.(*redis.Client); ok {
				standaloneClient.AddHook(counter)
			}
			c := redispipe.New(server, slog.Default())
			var callers sync.WaitGroup
			for i := range 24 {
				callers.Go(func() { sendCommands(t, server, c, fmt.Sprintf("%s:%d", t.Name(), i)) })
			}
			callers.Wait()
			trips, commands := counter.trips.Load(), counter.commands.Load()

			t.Logf("%d commands in %d round trips", commands, trips)
			// The threshold is low because batch sizes depend on machine load.
			if name != "cluster" && commands < trips*3/2 {
				t.Errorf("got %d commands in %d round trips, want at least 1.5 per round trip", commands, trips)
			}
		})
	}
}

func TestAlreadyCanceledCallIsNotSent(t *testing.T) {
	t.Parallel()
	server := redistest.Open(t, configFor(miniredis.RunT(t).Addr()))
	c := redispipe.New(server, slog.Default())
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := c.Process(ctx, redis.NewStatusCmd(ctx, "set", "key", "x")); !errors.Is(err, context.Canceled) {
		t.Errorf("got error %v, want %v", err, context.Canceled)
	}
	if server.Exists(t.Context(), "key").Val() != 0 {
		t.Error("the command was sent even though its context was canceled")
	}
}

// tripCounter is a hook that counts round trips and commands.
type tripCounter struct{ trips, commands atomic.Int64 }

func (*tripCounter) DialHook(next redis.DialHook) redis.DialHook { return next }

func (c *tripCounter) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		c.trips.Add(1)
		c.commands.Add(1)
		return next(ctx, cmd)
	}
}

func (c *tripCounter) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		c.trips.Add(1)
		c.commands.Add(int64(len(cmds)))
		return next(ctx, cmds)
	}
}

// sendCommands repeatedly runs a script and reads three keys: one that exists, one that is
// missing and one of the wrong type. It occasionally flushes the script cache, so that the
// script has to be sent again.
func sendCommands(t *testing.T, server redis.UniversalClient, c *redispipe.Client, name string) {
	t.Helper()
	ctx := t.Context()
	script := redis.NewScript("return {KEYS[1], ARGV[1], redis.call('INCR', KEYS[1])}")

	key := "{" + name + "}" // the hash tag keeps all keys in one cluster slot
	if err := server.LPush(ctx, key+":list", "x").Err(); err != nil {
		t.Error(err)
	}

	for i := range 100 {
		if i%40 == 20 { // true twice in 100 iterations
			server.ScriptFlush(ctx)
		}
		want := fmt.Sprint([]any{key, "arg" + key, int64(i + 1)})
		if got, err := script.Run(ctx, c, []string{key}, "arg"+key).Slice(); err != nil || fmt.Sprint(got) != want {
			t.Errorf("script returned %v, %v, want %s", got, err, want)
			return
		}

		existing := redis.NewStringCmd(ctx, "get", key)
		missing := redis.NewStringCmd(ctx, "get", key+":none")
		wrongType := redis.NewStringCmd(ctx, "get", key+":list")
		if err := c.Process(ctx, wrongType, existing, missing); err != nil {
			t.Error(err)
			return
		}
		if existing.Val() != fmt.Sprint(i+1) || existing.Err() != nil {
			t.Errorf("got %v, want %d", existing, i+1)
			return
		}
		if !errors.Is(missing.Err(), redis.Nil) {
			t.Errorf("got %v, want %v", missing, redis.Nil)
			return
		}
		if !redis.HasErrorPrefix(wrongType.Err(), "WRONGTYPE") {
			t.Errorf("got %v, want WRONGTYPE", wrongType)
			return
		}
	}
}

// An authentication failure must be reported on every command in the round trip.
func TestAuthFailure(t *testing.T) {
	t.Parallel()
	mini := miniredis.RunT(t)
	mini.RequireUserAuth("signet", "right")
	server := redistest.Open(t, redisconn.Config{Addresses: []string{mini.Addr()}, Username: "signet", Password: "wrong", Timeout: 10 * time.Second})
	c := redispipe.New(server, slog.Default())
	ctx := t.Context()
	cmds := []redis.Cmder{redis.NewStringCmd(ctx, "get", "a"), redis.NewStatusCmd(ctx, "set", "b", "x"), redis.NewCmd(ctx, "incr", "c")}
	if err := c.Process(ctx, cmds...); err != nil {
		t.Fatal(err)
	}
	for _, cmd := range cmds {
		if !redis.HasErrorPrefix(cmd.Err(), "WRONGPASS") {
			t.Errorf("%v: got %v, want WRONGPASS", cmd, cmd.Err())
		}
	}
}

// An unresponsive cluster node must not delay callers whose keys are on other nodes.
func TestUnresponsiveNode(t *testing.T) {
	t.Parallel()
	const suspendedNode = 0
	cluster := redistest.StartCluster(t, redistest.ClusterConfig{Masters: 3})
	cluster.Isolate(t) // keeps the other nodes serving while one is down
	server := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: []string{cluster.Masters[1].Addr, cluster.Masters[2].Addr}, MaxRetries: -1, ContextTimeoutEnabled: true,
		ReadTimeout: time.Minute, WriteTimeout: time.Minute,
	})
	defer func() { _ = server.Close() }()
	c := redispipe.New(server, slog.Default())
	if err := server.Ping(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	nodeOfKey := map[string]int{}
	for i := range 60 {
		key := fmt.Sprint("key", i)
		nodeOfKey[key], _ = cluster.Owner(t, key)
	}
	cluster.Masters[suspendedNode].Suspend(t)

	// Read all keys concurrently. Calls to the suspended node block until it is killed.
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second)
	defer cancel()
	var blockedCallers, otherCallers sync.WaitGroup
	for key, node := range nodeOfKey {
		if node == suspendedNode {
			blockedCallers.Go(func() {
				cmd := redis.NewStringCmd(ctx, "get", key)
				if err := c.Process(ctx, cmd); err != nil {
					return // ctx is done, as expected
				}
				if err := cmd.Err(); err == nil || errors.Is(err, redis.Nil) { // redis.Nil is also a response
					t.Errorf("the suspended node responded: %v", err)
				}
			})
			continue
		}
		otherCallers.Go(func() {
			for range 20 {
				cmd := redis.NewStringCmd(ctx, "get", key)
				if err := c.Process(ctx, cmd); err != nil || !errors.Is(cmd.Err(), redis.Nil) {
					t.Errorf("got %v, %v, want %v", err, cmd.Err(), redis.Nil)
				}
			}
		})
	}
	otherCallers.Wait()
	if ctx.Err() != nil {
		t.Error("the suspended node delayed callers whose keys are on other nodes")
	}
	cancel()
	cluster.Masters[suspendedNode].Kill(t)
	blockedCallers.Wait()
}

// In a DNS-based failover, the hostname moves to a new primary, and the old primary becomes
// a replica that rejects writes with READONLY. The pool still holds connections to the old
// primary, and go-redis closes such a connection only if READONLY is the first response in
// a round trip. Even so, all callers must switch to the new primary within 30 seconds.
func TestDNSFailover(t *testing.T) {
	t.Parallel()
	oldPrimary, newPrimary := redistest.StartProcess(t), redistest.StartProcess(t)
	var address atomic.Pointer[string] // what the hostname resolves to
	address.Store(&oldPrimary.Addr)
	server := redis.NewClient(&redis.Options{
		MaxRetries: -1, ContextTimeoutEnabled: true, PoolSize: 64,
		Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, network, *address.Load())
		},
	})
	defer func() { _ = server.Close() }()
	c := redispipe.New(server, slog.Default())
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()

	var failedOver, rejected atomic.Bool
	var oldPrimaryWrites atomic.Int64 // successful writes to the old primary
	var callers sync.WaitGroup
	for i := range 32 {
		callers.Go(func() {
			// Stop once the new primary has accepted 10 consecutive writes.
			const wantWrites = 10
			for consecutiveWrites := 0; consecutiveWrites < wantWrites && ctx.Err() == nil; {
				// Read before each write, as Signet does when it checks a refresh token and
				// then commits the refresh.
				_ = c.Process(ctx, redis.NewStringCmd(ctx, "get", "key"))
				write := redis.NewStatusCmd(ctx, "set", fmt.Sprint(i), "x")
				if err := c.Process(ctx, write); err != nil {
					return
				}
				switch {
				case redis.HasErrorPrefix(write.Err(), "READONLY"):
					rejected.Store(true)
					consecutiveWrites = 0
				case write.Err() == nil && failedOver.Load():
					consecutiveWrites++
				case write.Err() == nil:
					oldPrimaryWrites.Add(1)
				}
			}
		})
	}

	// Fail over.
	testutil.PollUntil(t, 30*time.Second, "the old primary has accepted 500 writes", func() bool { return oldPrimaryWrites.Load() >= 500 })
	address.Store(&newPrimary.Addr)
	admin := redis.NewClient(&redis.Options{Addr: oldPrimary.Addr})
	defer func() { _ = admin.Close() }()
	if err := admin.ReplicaOf(ctx, "127.0.0.1", newPrimary.Port).Err(); err != nil {
		t.Fatal(err)
	}
	failedOver.Store(true)

	callers.Wait()
	if ctx.Err() != nil {
		t.Error("some callers are still writing to the old primary after 30 seconds")
	}
	if !rejected.Load() {
		t.Error("the old primary never rejected a write, so the failover was not exercised")
	}
}
