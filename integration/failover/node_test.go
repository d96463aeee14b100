package failover_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"signet/integration"
	"signet/testutil/redistest"
)

// node is a redis-server. A test may kill it and start it again, with the same port and
// directory.
type node struct {
	name, port string
	client     *redis.Client // the test's own connection to the node
	child      *integration.Child
	args       []string // of redis-server
}

// commonArgs are the arguments of every node. The node keeps nothing on disk. A primary sends its
// data to a new replica at once, and does not wait for more replicas.
var commonArgs = []string{
	"--bind", "127.0.0.1", "--save", "", "--appendonly", "no", "--maxmemory-policy", "noeviction",
	"--repl-diskless-sync-delay", "0", "--shutdown-timeout", "0",
}

// newNode starts a redis-server with commonArgs and more arguments.
func newNode(t *testing.T, name string, args ...string) *node {
	t.Helper()
	n := &node{name: name, port: redistest.FreePort(t)}
	n.args = slices.Concat([]string{"--port", n.port, "--dir", t.TempDir()}, commonArgs, args)
	n.client = redis.NewClient(testClientOptions(n.addr()))
	t.Cleanup(func() { _ = n.client.Close() })
	n.start(t)
	return n
}

// testClientOptions returns the options of a client with which a test looks at a server. The client
// repeats no request, so that the test learns at once that the server does not answer.
func testClientOptions(addr string) *redis.Options {
	// The open-source Redis has no maintenance notifications, so the client must not ask for them.
	return &redis.Options{
		Addr: addr, MaxRetries: -1, DialerRetries: 1, DialTimeout: time.Second, ReadTimeout: time.Second, WriteTimeout: time.Second,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
}

func (n *node) addr() string { return "127.0.0.1:" + n.port }

// start starts the node, for the first time or again. The extra arguments are for this start
// only.
func (n *node) start(t *testing.T, extra ...string) {
	t.Helper()
	n.child = integration.StartChild(t, n.name, redisServer(t), slices.Concat(n.args, extra)...)
	integration.Eventually(t, 30*time.Second, n.name+" answers", func() bool {
		if n.child.Exited() {
			t.Fatalf("%s ended at start:\n%s", n.name, n.child.Log())
		}
		return n.client.Ping(t.Context()).Err() == nil
	})
}

// takesWrites writes to a key, and reports whether the node is a primary: a replica refuses the
// write.
func (n *node) takesWrites(t *testing.T, key string) bool {
	t.Helper()
	return n.client.Set(t.Context(), key, "written", 0).Err() == nil
}

// confirmWrite writes to a key, and waits until a number of replicas have the write. It returns the
// time before the write. Replicas get all writes in their order, so these replicas also have every
// write that the node acknowledged before that time.
func (n *node) confirmWrite(t *testing.T, key string, replicas int) (before time.Time) {
	t.Helper()
	integration.Eventually(t, 30*time.Second, n.name+"'s replicas confirm a write", func() bool {
		connection := n.client.Conn() // WAIT waits only for writes of the same connection
		defer func() { _ = connection.Close() }()
		before = time.Now()
		if connection.Set(t.Context(), key, "confirmed", 0).Err() != nil {
			return false
		}
		confirmed, err := connection.Wait(t.Context(), replicas, 500*time.Millisecond).Result()
		return err == nil && int(confirmed) >= replicas
	})
	return before
}

// info returns the fields of a section of INFO. If the node does not answer, there are no fields.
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

// replicates reports whether the node is a replica of the primary, and has all its data.
func (n *node) replicates(t *testing.T, primary *node) bool {
	t.Helper()
	replication := n.info(t, "replication")
	isReplica := replication["role"] == "slave" && replication["master_port"] == primary.port
	return isReplica && replication["master_link_status"] == "up" && replication["master_sync_in_progress"] == "0"
}

// errorCount returns how many errors of a kind, such as ASK, the node has answered.
func (n *node) errorCount(t *testing.T, kind string) int {
	t.Helper()
	// The field has a value such as count=3. Before the first error there is no field, which
	// counts as 0.
	count, _ := strconv.Atoi(strings.TrimPrefix(n.info(t, "errorstats")["errorstat_"+kind], "count="))
	return count
}

// redisServer returns the path of redis-server.
func redisServer(t *testing.T) string {
	t.Helper()
	return integration.NeedProgram(t, "redis-server", "redis-server")
}
