package redisstate_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/redisstate"
	"signet/testutil/polltest"
	"signet/testutil/redistest"
)

// replaceScript sets a key and returns its value before. It writes even if the value stays the same.
var replaceScript = redis.NewScript(`local before = redis.call('GET', KEYS[1]) or ''
redis.call('SET', KEYS[1], ARGV[1])
return before`)

// servers is a Redis in which each primary has one replica: a single pair, or a cluster.
type servers struct {
	newClient func() redis.UniversalClient // a client that has no connections yet, and does not know the cluster
	// primary and replica return clients of the servers that have a key.
	primary, replica func(key string) *redis.Client
	// halt makes all replicas hang, and resume lets them go on.
	halt, resume func()
}

// TestReplicatedWriter runs the same tests on a primary with its replica and on a cluster. The tests of
// deploy/redis do the same with Sentinels.
func TestReplicatedWriter(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(t *testing.T) servers{
		"a primary and its replica": startPair, "Cluster": startCluster,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			for name, test := range map[string]func(*testing.T, servers){
				"confirmed":     testConfirmed,
				"unconfirmed":   testUnconfirmed,
				"no replica":    testWithoutReplicas,
				"script errors": testScriptErrors,
				"caller gone":   testCallerGone,
			} {
				t.Run(name, func(t *testing.T) { test(t, s) })
			}
		})
	}
}

// testConfirmed writes values and reads each from the replica as soon as it is confirmed. In the cluster,
// each of the two primaries has some of the keys.
func testConfirmed(t *testing.T, s servers) {
	w := &redisstate.ReplicatedWriter{Redis: s.newClient(), Replicas: 1}
	for i := range 5 {
		key := fmt.Sprint("confirmed-", i)
		for _, value := range []string{"1", "2"} {
			replace(t, w, key, value)
			if got := s.replica(key).Get(t.Context(), key).Val(); got != value {
				t.Errorf("the replica has %q of %s, want %q", got, key, value)
			}
		}
		forgetScripts(t, s.primary(key))
	}
}

// testUnconfirmed writes while the replicas hang. Each write must end with ErrNotReplicated. That shows that
// WAIT comes through the same connection as the write: it waits only for the writes of its own connection, so
// on another one it would succeed. Every second write uses a new client, which has no connections yet.
func testUnconfirmed(t *testing.T, s servers) {
	const key = "unconfirmed"
	replace(t, &redisstate.ReplicatedWriter{Redis: s.newClient(), Replicas: 1}, key, "before")
	s.halt()
	defer s.resume()
	shared := &redisstate.ReplicatedWriter{Redis: s.newClient(), Replicas: 1}
	for range 3 {
		requireNotReplicated(t, shared, key)
		forgetScripts(t, s.primary(key))
		requireNotReplicated(t, &redisstate.ReplicatedWriter{Redis: s.newClient(), Replicas: 1}, key)
	}
	if got := s.primary(key).Get(t.Context(), key).Val(); got != "after" {
		t.Errorf("the primary has %q, want the new value, after", got)
	}
	s.resume()
	replace(t, shared, key, "after")
	if got := s.replica(key).Get(t.Context(), key).Val(); got != "after" {
		t.Errorf("the write was repeated and confirmed, but the replica has %q", got)
	}
}

// requireNotReplicated writes the value after to a key until the error is ErrNotReplicated. If the machine is
// busy, the client may give up before it has the answer, which is another error.
func requireNotReplicated(t *testing.T, w *redisstate.ReplicatedWriter, key string) {
	t.Helper()
	deadline := time.Now().Add(30 * time.Second)
	for {
		err := w.Run(t.Context(), replaceScript, []string{key}, "after").Err()
		switch {
		case err == nil:
			t.Fatal("confirmed without a replica")
		case errors.Is(err, redisstate.ErrNotReplicated):
			return
		case time.Now().After(deadline):
			t.Fatalf("%v, want ErrNotReplicated", err)
		}
	}
}

// testWithoutReplicas writes while the replicas hang, with a writer that does not wait for any.
func testWithoutReplicas(t *testing.T, s servers) {
	const key = "without-replicas"
	s.halt()
	defer s.resume()
	w := &redisstate.ReplicatedWriter{Redis: s.newClient()}
	replace(t, w, key, "1")
	forgetScripts(t, s.primary(key))
	if before := replace(t, w, key, "2"); before != "1" {
		t.Errorf("the value before was %q, want 1", before)
	}
}

// testScriptErrors runs the script on a key for which it fails. The caller must get the script's error.
func testScriptErrors(t *testing.T, s servers) {
	const key = "list"
	if err := s.primary(key).RPush(t.Context(), key, "x").Err(); err != nil {
		t.Fatal(err)
	}
	for _, replicas := range []int{0, 1} {
		w := &redisstate.ReplicatedWriter{Redis: s.newClient(), Replicas: replicas}
		err := w.Run(t.Context(), replaceScript, []string{key}, "1").Err()
		if err == nil || errors.Is(err, redisstate.ErrNotReplicated) || !strings.Contains(err.Error(), "WRONGTYPE") {
			t.Errorf("%d replicas: %v, want WRONGTYPE", replicas, err)
		}
	}
}

// testCallerGone runs the script with a context that has ended. Nothing may be written.
func testCallerGone(t *testing.T, s servers) {
	const key = "caller-gone"
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	w := &redisstate.ReplicatedWriter{Redis: s.newClient(), Replicas: 1}
	if err := w.Run(ended, replaceScript, []string{key}, "1").Err(); !errors.Is(err, context.Canceled) {
		t.Errorf("%v, want context.Canceled", err)
	}
	if n := s.primary(key).Exists(t.Context(), key).Val(); n != 0 {
		t.Error("the key was written")
	}
}

// replace writes a value and returns the value before. It tries again if the machine is so busy that the
// client gives up. A redirection to another node is a failure, because the writer must follow it by itself.
func replace(t *testing.T, w *redisstate.ReplicatedWriter, key, value string) (before string) {
	t.Helper()
	deadline := time.Now().Add(30 * time.Second)
	for {
		before, err := w.Run(t.Context(), replaceScript, []string{key}, value).Text()
		if err == nil {
			return before
		}
		isRedirection := redis.HasErrorPrefix(err, "MOVED") || redis.HasErrorPrefix(err, "ASK")
		if isRedirection || time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// forgetScripts makes a server forget all scripts, as after a restart or a failover. EVALSHA fails then.
func forgetScripts(t *testing.T, c *redis.Client) {
	t.Helper()
	if err := c.ScriptFlush(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
}

func startPair(t *testing.T) servers {
	primary := redistest.Start(t, "--repl-diskless-sync-delay", "0")
	replica := redistest.StartProcess(t, "--replicaof", strings.Replace(primary, ":", " ", 1))
	clientOf := func(addr string) *redis.Client {
		client := redis.NewClient(&redis.Options{Addr: addr})
		t.Cleanup(func() { _ = client.Close() })
		return client
	}
	primaryClient, replicaClient := clientOf(primary), clientOf(replica.Addr)
	polltest.Until(t, time.Minute, "the replica is in step", func() bool {
		return strings.Contains(replicaClient.Info(t.Context(), "replication").Val(), "master_link_status:up")
	})
	return servers{
		newClient: func() redis.UniversalClient { return open(t, redisstate.Config{Addresses: []string{primary}}) },
		primary:   func(string) *redis.Client { return primaryClient },
		replica:   func(string) *redis.Client { return replicaClient },
		halt:      func() { replica.Halt(t) },
		resume:    func() { replica.Resume(t) },
	}
}

func startCluster(t *testing.T) servers {
	return serversOf(t, redistest.StartCluster(t, redistest.ClusterConfig{Masters: 2, Replicas: 1}))
}

func serversOf(t *testing.T, c *redistest.Cluster) servers {
	forEachReplica := func(do func(*redistest.Node)) {
		for _, replicas := range c.Replicas {
			do(replicas[0])
		}
	}
	return servers{
		newClient: func() redis.UniversalClient {
			return open(t, redisstate.Config{Addresses: []string{c.Masters[0].Addr, c.Masters[1].Addr}, Cluster: true})
		},
		primary: func(key string) *redis.Client {
			owner, _ := c.Owner(t, key)
			return c.Masters[owner].Admin
		},
		replica: func(key string) *redis.Client {
			owner, _ := c.Owner(t, key)
			client := c.Replicas[owner][0].Admin
			client.Do(t.Context(), "READONLY") // or the replica would send us to its primary
			return client
		},
		halt:   func() { forEachReplica(func(n *redistest.Node) { n.Halt(t) }) },
		resume: func() { forEachReplica(func(n *redistest.Node) { n.Resume(t) }) },
	}
}

// TestReplicatedWriterFindsMovedSlot moves the slot of a key to the other primary. The writer's client does not
// know that, and must still write to the right primary at its first try: while the slot is moving, and after
// it has arrived. The replicas that confirm the write must be those of the new primary.
func TestReplicatedWriterFindsMovedSlot(t *testing.T) {
	t.Parallel()
	c := redistest.StartCluster(t, redistest.ClusterConfig{Masters: 2, Replicas: 1})
	const key = "moved"
	w := &redisstate.ReplicatedWriter{Redis: serversOf(t, c).newClient(), Replicas: 1}
	replace(t, w, key, "before")
	owner, slot := c.Owner(t, key)
	oldPrimary, newPrimary := c.Masters[owner], c.Masters[1-owner]
	newReplica := c.Replicas[1-owner][0]

	requireWritten := func(value string) {
		t.Helper()
		replace(t, w, key, value)
		// KEYS works on a replica that does not have the slot yet. GET would be sent on to the primary.
		if got := newReplica.Admin.Keys(t.Context(), "*").Val(); !slices.Equal(got, []string{key}) {
			t.Errorf("%s: the new primary's replica has the keys %q", value, got)
		}
		// If this replica hangs, the write must not be confirmed, although the old primary's replica answers.
		newReplica.Halt(t)
		requireNotReplicated(t, w, key)
		newReplica.Resume(t)
	}
	c.Leave(t, slot, oldPrimary, newPrimary)
	requireWritten("while the slot is moving")
	c.Arrive(t, slot, newPrimary)
	requireWritten("after the slot has arrived")
}
