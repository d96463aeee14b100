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

	"signet/internal/redispipe"
	"signet/internal/redisstate"
	"signet/testutil/polltest"
	"signet/testutil/redistest"
)

// configFor returns the configuration of a client that waits long enough for a server on a busy
// machine.
func configFor(addr string) redisstate.Config {
	return redisstate.Config{Addresses: []string{addr}, Timeout: 10 * time.Second}
}

// TestAnswers: 24 callers send scripts and other commands at the same time. Each caller must get the
// answers to its own commands. Except on a cluster, the callers share round trips.
func TestAnswers(t *testing.T) {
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
			if single, ok := server.(*redis.Client); ok {
				single.AddHook(counter)
			}
			c := redispipe.New(server, slog.Default())
			var callers sync.WaitGroup
			for i := range 24 {
				callers.Go(func() { sendCommands(t, server, c, fmt.Sprintf("%s:%d", t.Name(), i)) })
			}
			callers.Wait()
			trips, commands := counter.trips.Load(), counter.commands.Load()
			t.Logf("%d commands in %d round trips", commands, trips)
			// The limit is low, because the load of the machine determines how many callers meet.
			if name != "cluster" && commands < trips*3/2 {
				t.Errorf("%d commands in %d round trips, want 1.5 or more in each", commands, trips)
			}
		})
	}
}

// TestCanceledBefore: the context has already ended when Process is called. Nothing is sent.
func TestCanceledBefore(t *testing.T) {
	t.Parallel()
	server := redistest.Open(t, configFor(miniredis.RunT(t).Addr()))
	c := redispipe.New(server, slog.Default())
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if err := c.Process(canceled, redis.NewStatusCmd(canceled, "set", "key", "x")); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v, want %v", err, context.Canceled)
	}
	if server.Exists(t.Context(), "key").Val() != 0 {
		t.Error("the command was sent")
	}
}

// tripCounter is a hook that counts round trips, and the commands in them.
type tripCounter struct{ trips, commands atomic.Int64 }

func (*tripCounter) DialHook(next redis.DialHook) redis.DialHook { return next }

func (n *tripCounter) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		n.trips.Add(1)
		n.commands.Add(1)
		return next(ctx, cmd)
	}
}

func (n *tripCounter) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		n.trips.Add(1)
		n.commands.Add(int64(len(cmds)))
		return next(ctx, cmds)
	}
}

// sendCommands runs a script and reads three keys, 100 times, and checks all answers. One of the keys
// exists, one is missing, and one has a value of another type. Now and then sendCommands deletes the
// scripts on the server, so that the client must send the script again.
func sendCommands(t *testing.T, server redis.UniversalClient, c *redispipe.Client, name string) {
	t.Helper()
	ctx := t.Context()
	script := redis.NewScript("return {KEYS[1], ARGV[1], redis.call('INCR', KEYS[1])}")
	key := "{" + name + "}" // with a hash tag, so that all keys are in the same slot of a cluster
	if err := server.LPush(ctx, key+":list", "x").Err(); err != nil {
		t.Error(err)
	}
	for i := range 100 {
		if i%40 == 20 { // twice
			server.ScriptFlush(ctx)
		}
		want := fmt.Sprint([]any{key, "arg" + key, int64(i + 1)})
		if got, err := script.Run(ctx, c, []string{key}, "arg"+key).Slice(); err != nil || fmt.Sprint(got) != want {
			t.Errorf("the script answered %v, %v, want %s", got, err, want)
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
			t.Errorf("%v, want %d", existing, i+1)
			return
		}
		if !errors.Is(missing.Err(), redis.Nil) {
			t.Errorf("%v, want %v", missing, redis.Nil)
			return
		}
		if !redis.HasErrorPrefix(wrongType.Err(), "WRONGTYPE") {
			t.Errorf("%v, want WRONGTYPE", wrongType)
			return
		}
	}
}

// TestRefusedConnection: the client opens a connection with a wrong password, which the server refuses.
// Each command of the round trip must get this error.
func TestRefusedConnection(t *testing.T) {
	t.Parallel()
	mini := miniredis.RunT(t)
	mini.RequireUserAuth("signet", "right")
	server := redistest.Open(t, redisstate.Config{Addresses: []string{mini.Addr()}, Username: "signet", Password: "wrong"})
	c := redispipe.New(server, slog.Default())
	ctx := t.Context()
	cmds := []redis.Cmder{redis.NewStringCmd(ctx, "get", "a"), redis.NewStatusCmd(ctx, "set", "b", "x"), redis.NewCmd(ctx, "incr", "c")}
	if err := c.Process(ctx, cmds...); err != nil {
		t.Fatal(err)
	}
	for _, cmd := range cmds {
		if !redis.HasErrorPrefix(cmd.Err(), "WRONGPASS") {
			t.Errorf("%v: %v, want WRONGPASS", cmd, cmd.Err())
		}
	}
}

// TestSilentNode: one node of a cluster stops answering. Callers whose keys are on other nodes must
// still get their answers without delay.
func TestSilentNode(t *testing.T) {
	t.Parallel()
	const silent = 0
	cluster := redistest.StartCluster(t, redistest.ClusterConfig{Masters: 3})
	cluster.Isolate(t) // so that the other nodes still serve their keys when one node is silent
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
	cluster.Masters[silent].Halt(t)

	// Read all keys at the same time. The calls to the silent node last until ctx ends.
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var toSilent, toOthers sync.WaitGroup
	for key, node := range nodeOfKey {
		if node == silent {
			toSilent.Go(func() {
				cmd := redis.NewStringCmd(ctx, "get", key)
				if err := c.Process(ctx, cmd); err != nil {
					return // the deadline, as it should be
				}
				if err := cmd.Err(); err == nil || errors.Is(err, redis.Nil) { // the key does not exist
					t.Errorf("the silent node answered: %v", err)
				}
			})
			continue
		}
		toOthers.Go(func() {
			for range 20 {
				cmd := redis.NewStringCmd(ctx, "get", key)
				if err := c.Process(ctx, cmd); err != nil || !errors.Is(cmd.Err(), redis.Nil) {
					t.Errorf("%v, %v, want %v", err, cmd.Err(), redis.Nil)
				}
			}
		})
	}
	toOthers.Wait()
	if ctx.Err() != nil {
		t.Error("the silent node delayed callers whose keys are on others")
	}
	cancel()
	toSilent.Wait()
}

// TestFailoverByName: 32 callers write to a primary whose address is a host name. In a failover the
// name gets the address of a new primary, and the old primary becomes a replica, which refuses writes
// with READONLY. Within 30 seconds all callers must write to the new primary.
//
// This is not obvious, because the client still has open connections to the old primary. go-redis
// closes a connection after a READONLY, but only if that is the answer to the first command of a round
// trip.
func TestFailoverByName(t *testing.T) {
	t.Parallel()
	oldPrimary, newPrimary := redistest.StartProcess(t), redistest.StartProcess(t)
	var address atomic.Pointer[string] // the address of the host name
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

	var hasFailedOver, wasRefused atomic.Bool
	var writesBefore atomic.Int64 // successful writes to the old primary
	var callers sync.WaitGroup
	for i := range 32 {
		callers.Go(func() {
			// The caller is finished when the new primary has accepted 10 of its writes in a row.
			const enough = 10
			for written := 0; written < enough && ctx.Err() == nil; {
				// Read before each write, because Signet does the same: the check of a refresh comes before
				// its commit.
				_ = c.Process(ctx, redis.NewStringCmd(ctx, "get", "key"))
				write := redis.NewStatusCmd(ctx, "set", fmt.Sprint(i), "x")
				if err := c.Process(ctx, write); err != nil {
					return
				}
				switch {
				case redis.HasErrorPrefix(write.Err(), "READONLY"):
					wasRefused.Store(true)
					written = 0
				case write.Err() == nil && hasFailedOver.Load():
					written++
				case write.Err() == nil:
					writesBefore.Add(1)
				}
			}
		})
	}

	// The failover.
	polltest.Until(t, 30*time.Second, "the old primary has taken 500 writes", func() bool { return writesBefore.Load() >= 500 })
	address.Store(&newPrimary.Addr)
	admin := redis.NewClient(&redis.Options{Addr: oldPrimary.Addr})
	defer func() { _ = admin.Close() }()
	if err := admin.ReplicaOf(ctx, "127.0.0.1", newPrimary.Port).Err(); err != nil {
		t.Fatal(err)
	}
	hasFailedOver.Store(true)

	callers.Wait()
	if ctx.Err() != nil {
		t.Error("after 30 seconds some callers still write to the old primary")
	}
	if !wasRefused.Load() {
		t.Error("the old primary has refused no write, so nothing was tested")
	}
}
