package failover_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"signet/integration/harness"
	"signet/testutil"
)

// A node is a redis-server that can be killed and restarted with the same port and directory.
type node struct {
	name, port string
	client     *redis.Client
	child      *harness.Child
	args       []string
}

// commonArgs are passed to every node. They disable persistence and remove the delay before
// a new replica's initial sync.
var commonArgs = []string{
	"--bind", "127.0.0.1", "--save", "", "--appendonly", "no", "--maxmemory-policy", "noeviction",
	"--repl-diskless-sync-delay", "0", "--shutdown-timeout", "0",
}

// newNode starts a redis-server with commonArgs and args.
func newNode(t *testing.T, name string, args ...string) *node {
	t.Helper()
	n := &node{name: name, port: testutil.FreePort(t)}
	n.args = slices.Concat([]string{"--port", n.port, "--dir", t.TempDir()}, commonArgs, args)
	n.client = redis.NewClient(testClientOptions(n.addr()))
	t.Cleanup(func() { _ = n.client.Close() })
	n.start(t)
	return n
}

// testClientOptions configures a client for inspecting a server. Retries are disabled so that
// an unreachable server is noticed immediately.
func testClientOptions(addr string) *redis.Options {
	// Open-source Redis does not support maintenance notifications.
	return &redis.Options{
		Addr: addr, MaxRetries: -1, DialerRetries: 1, DialTimeout: time.Second, ReadTimeout: time.Second, WriteTimeout: time.Second,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
}

func (n *node) addr() string { return "127.0.0.1:" + n.port }

// start starts or restarts the node. Any extra arguments apply only to this invocation.
func (n *node) start(t *testing.T, extra ...string) {
	t.Helper()
	n.child = harness.StartChild(t, n.name, redisServer(t), slices.Concat(n.args, extra)...)
	harness.Eventually(t, 30*time.Second, n.name+" responds", func() bool {
		if n.child.Exited() {
			t.Fatalf("%s exited during startup:\n%s", n.name, n.child.Log())
		}
		return n.client.Ping(t.Context()).Err() == nil
	})
}

// acceptsWrites reports whether a write to key succeeds. Only a primary accepts writes.
func (n *node) acceptsWrites(t *testing.T, key string) bool {
	t.Helper()
	return n.client.Set(t.Context(), key, "written", 0).Err() == nil
}

// confirmWrite writes to key, waits for the given number of replicas to confirm the write,
// and returns the time just before the write was sent. Because replication is ordered,
// those replicas also have every write that was acknowledged before that time.
func (n *node) confirmWrite(t *testing.T, key string, replicas int) (before time.Time) {
	t.Helper()
	harness.Eventually(t, 30*time.Second, n.name+"'s replicas confirm a write", func() bool {
		conn := n.client.Conn() // WAIT covers only this connection's writes
		defer func() { _ = conn.Close() }()
		before = time.Now()
		if conn.Set(t.Context(), key, "confirmed", 0).Err() != nil {
			return false
		}
		confirmed, err := conn.Wait(t.Context(), replicas, 500*time.Millisecond).Result()
		return err == nil && int(confirmed) >= replicas
	})
	return before
}

// info returns the fields of an INFO section. The map is empty if the node is unreachable.
func (n *node) info(t *testing.T, section string) map[string]string {
	t.Helper()
	fields := map[string]string{}
	text, err := n.client.Info(t.Context(), section).Result()
	if err != nil {
		return fields
	}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[name] = value
		}
	}
	return fields
}

// replicates reports whether n is a synchronized replica of primary.
func (n *node) replicates(t *testing.T, primary *node) bool {
	t.Helper()
	replication := n.info(t, "replication")
	following := replication["role"] == "slave" && replication["master_port"] == primary.port
	return following && replication["master_link_status"] == "up" && replication["master_sync_in_progress"] == "0"
}

// errorCount returns how many errors of the given kind, such as ASK, the node has returned.
func (n *node) errorCount(t *testing.T, kind string) int {
	t.Helper()
	// The value looks like "count=3" and is absent until the first error.
	count, _ := strconv.Atoi(strings.TrimPrefix(n.info(t, "errorstats")["errorstat_"+kind], "count="))
	return count
}

func redisServer(t *testing.T) string {
	t.Helper()
	return harness.NeedProgram(t, "redis-server", "redis-server")
}
