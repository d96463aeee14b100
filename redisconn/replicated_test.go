package redisconn_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/redisconn"
	"signet/testutil"
	"signet/testutil/redistest"
)

// replaceScript sets a key, even if the value is unchanged, and returns the old value.
var replaceScript = redis.NewScript(`local before = redis.call('GET', KEYS[1]) or ''
redis.call('SET', KEYS[1], ARGV[1])
return before`)

// A topology is a primary-replica pair or a cluster of such pairs.
type topology struct {
	newClient func() redis.UniversalClient // returns a client with no connections or cached topology
	// primary and replica return clients for the servers that hold key.
	primary, replica func(key string) *redis.Client
	// suspend and resume apply to all replicas.
	suspend, resume func()
}

// This test covers a standalone primary and a cluster. TestSentinel in integration/core/redis covers
// replicated writes with Sentinel.
func TestReplicatedWriter(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(t *testing.T) topology{
		"primary and replica": startPair, "cluster": startCluster,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			for name, test := range map[string]func(*testing.T, topology){
				"acknowledged":     testAcknowledged,
				"unacknowledged":   testUnacknowledged,
				"waiting disabled": testWaitingDisabled,
				"script errors":    testScriptErrors,
				"canceled":         testCanceled,
			} {
				t.Run(name, func(t *testing.T) { test(t, s) })
			}
		})
	}
}

// testAcknowledged checks that an acknowledged write is immediately visible on the replica. In
// a cluster, the keys span both primaries.
func testAcknowledged(t *testing.T, s topology) {
	w := &redisconn.ReplicatedWriter{Redis: s.newClient(), Replicas: 1}
	for i := range 5 {
		key := fmt.Sprint("confirmed-", i)
		for _, value := range []string{"1", "2"} {
			replace(t, w, key, value)
			if got := s.replica(key).Get(t.Context(), key).Val(); got != value {
				t.Errorf("replica has %q for %s, want %q", got, key, value)
			}
		}
		flushScripts(t, s.primary(key))
	}
}

// testUnacknowledged checks that writes fail with ErrNotReplicated while the replicas are
// suspended. This proves that WAIT is sent on the same connection as the write, since WAIT
// would succeed on any other connection. The writes alternate between a shared client and a
// fresh one.
func testUnacknowledged(t *testing.T, s topology) {
	const key = "unconfirmed"
	replace(t, &redisconn.ReplicatedWriter{Redis: s.newClient(), Replicas: 1}, key, "before")
	s.suspend()
	defer s.resume()
	sharedWriter := &redisconn.ReplicatedWriter{Redis: s.newClient(), Replicas: 1}
	for range 3 {
		requireNotReplicated(t, sharedWriter, key)
		flushScripts(t, s.primary(key))
		requireNotReplicated(t, &redisconn.ReplicatedWriter{Redis: s.newClient(), Replicas: 1}, key)
	}
	if got := s.primary(key).Get(t.Context(), key).Val(); got != "after" {
		t.Errorf("primary has %q, want \"after\"", got)
	}
	s.resume()
	replace(t, sharedWriter, key, "after")
	if got := s.replica(key).Get(t.Context(), key).Val(); got != "after" {
		t.Errorf("the retried write was acknowledged, but the replica has %q", got)
	}
}

// requireNotReplicated writes "after" to key and expects ErrNotReplicated. It retries on
// other errors, since the client may time out on a busy machine.
func requireNotReplicated(t *testing.T, w *redisconn.ReplicatedWriter, key string) {
	t.Helper()
	deadline := time.Now().Add(30 * time.Second)
	for {
		err := w.Run(t.Context(), replaceScript, []string{key}, "after").Err()
		switch {
		case err == nil:
			t.Fatal("the write succeeded although the replica is suspended")
		case errors.Is(err, redisconn.ErrNotReplicated):
			return
		case time.Now().After(deadline):
			t.Fatalf("got %v, want ErrNotReplicated", err)
		}
	}
}

// testWaitingDisabled checks that suspended replicas do not matter when Replicas is zero.
func testWaitingDisabled(t *testing.T, s topology) {
	const key = "without-replicas"
	s.suspend()
	defer s.resume()
	w := &redisconn.ReplicatedWriter{Redis: s.newClient()}
	replace(t, w, key, "1")
	flushScripts(t, s.primary(key))
	if before := replace(t, w, key, "2"); before != "1" {
		t.Errorf("got previous value %q, want 1", before)
	}
}

// testScriptErrors checks that a script's error reaches the caller.
func testScriptErrors(t *testing.T, s topology) {
	const key = "list"
	if err := s.primary(key).RPush(t.Context(), key, "x").Err(); err != nil {
		t.Fatal(err)
	}
	for _, replicas := range []int{0, 1} {
		w := &redisconn.ReplicatedWriter{Redis: s.newClient(), Replicas: replicas}
		err := w.Run(t.Context(), replaceScript, []string{key}, "1").Err()
		if err == nil || !strings.Contains(err.Error(), "WRONGTYPE") {
			t.Errorf("%d replicas: got %v, want WRONGTYPE", replicas, err)
		}
		if errors.Is(err, redisconn.ErrNotReplicated) {
			t.Errorf("%d replicas: got %v, which must not be ErrNotReplicated", replicas, err)
		}
	}
}

// testCanceled checks that nothing is written once the context is done.
func testCanceled(t *testing.T, s topology) {
	const key = "canceled"
	canceledCtx, cancel := context.WithCancel(t.Context())
	cancel()
	w := &redisconn.ReplicatedWriter{Redis: s.newClient(), Replicas: 1}
	if err := w.Run(canceledCtx, replaceScript, []string{key}, "1").Err(); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
	if n := s.primary(key).Exists(t.Context(), key).Val(); n != 0 {
		t.Error("the key was written")
	}
}

// replace sets key to value and returns the previous value. It retries on errors, since the
// client may time out on a busy machine. A cluster redirect fails the test, because the
// writer must follow redirects itself.
func replace(t *testing.T, w *redisconn.ReplicatedWriter, key, value string) (before string) {
	t.Helper()
	deadline := time.Now().Add(30 * time.Second)
	for {
		before, err := w.Run(t.Context(), replaceScript, []string{key}, value).Text()
		if err == nil {
			return before
		}
		redirected := redis.HasErrorPrefix(err, "MOVED") || redis.HasErrorPrefix(err, "ASK")
		if redirected || time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// flushScripts clears the script cache, as a restart or failover would.
func flushScripts(t *testing.T, c *redis.Client) {
	t.Helper()
	if err := c.ScriptFlush(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
}

func startPair(t *testing.T) topology {
	primary := redistest.Start(t, "--repl-diskless-sync-delay", "0")
	replica := redistest.StartProcess(t, "--replicaof", strings.Replace(primary, ":", " ", 1))
	clientFor := func(addr string) *redis.Client {
		client := redis.NewClient(&redis.Options{Addr: addr})
		t.Cleanup(func() { _ = client.Close() })
		return client
	}
	primaryClient, replicaClient := clientFor(primary), clientFor(replica.Addr)
	testutil.PollUntil(t, time.Minute, "the replica is in sync", func() bool {
		return strings.Contains(replicaClient.Info(t.Context(), "replication").Val(), "master_link_status:up")
	})
	return topology{
		newClient: func() redis.UniversalClient { return open(t, redisconn.Config{Addresses: []string{primary}}) },
		primary:   func(string) *redis.Client { return primaryClient },
		replica:   func(string) *redis.Client { return replicaClient },
		suspend:   func() { replica.Suspend(t) },
		resume:    func() { replica.Resume(t) },
	}
}

func startCluster(t *testing.T) topology {
	return clusterTopology(t, redistest.StartCluster(t, redistest.ClusterConfig{Masters: 2, Replicas: 1}))
}

func clusterTopology(t *testing.T, c *redistest.Cluster) topology {
	forEachReplica := func(do func(*redistest.Node)) {
		for _, replicas := range c.Replicas {
			do(replicas[0])
		}
	}
	return topology{
		newClient: func() redis.UniversalClient {
			return open(t, redisconn.Config{Addresses: []string{c.Masters[0].Addr, c.Masters[1].Addr}, Cluster: true})
		},
		primary: func(key string) *redis.Client {
			owner, _ := c.Owner(t, key)
			return c.Masters[owner].Admin
		},
		replica: func(key string) *redis.Client {
			owner, _ := c.Owner(t, key)
			client := c.Replicas[owner][0].Admin
			client.Do(t.Context(), "READONLY") // avoids a redirect to the primary
			return client
		},
		suspend: func() { forEachReplica(func(n *redistest.Node) { n.Suspend(t) }) },
		resume:  func() { forEachReplica(func(n *redistest.Node) { n.Resume(t) }) },
	}
}

// A writer with a stale slot map must still reach the new primary on its first call, both
// during and after a slot migration. It must also wait for the new primary's replicas.
func TestReplicatedWriterFindsMovedSlot(t *testing.T) {
	t.Parallel()
	c := redistest.StartCluster(t, redistest.ClusterConfig{Masters: 2, Replicas: 1})
	const key = "moved"
	w := &redisconn.ReplicatedWriter{Redis: clusterTopology(t, c).newClient(), Replicas: 1}
	replace(t, w, key, "before")
	owner, slot := c.Owner(t, key)
	oldPrimary, newPrimary := c.Masters[owner], c.Masters[1-owner]
	newReplica := c.Replicas[1-owner][0]

	requireWritten := func(value string) {
		t.Helper()
		replace(t, w, key, value)
		// Use KEYS, because a replica that does not own the slot yet would redirect a GET.
		if got := newReplica.Admin.Keys(t.Context(), "*").Val(); !slices.Equal(got, []string{key}) {
			t.Errorf("%s: the new primary's replica has keys %q", value, got)
		}
		// An acknowledgment from the old primary's replica must not count.
		newReplica.Suspend(t)
		requireNotReplicated(t, w, key)
		newReplica.Resume(t)
	}
	c.BeginMigration(t, slot, oldPrimary, newPrimary)
	requireWritten("during migration")
	c.FinishMigration(t, slot, newPrimary)
	requireWritten("after migration")
}
