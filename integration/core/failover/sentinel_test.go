package failover_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/realtest"
)

const masterName = "sessions" // the Sentinels' name for the primary

// A replicationGroup consists of a Redis primary, two replicas and three Sentinels.
type replicationGroup struct {
	nodes     []*node
	primary   *node // one of nodes
	sentinels []*redis.SentinelClient
	addresses []string // Sentinel addresses
}

// newReplicationGroup starts the servers and waits for them to converge.
func newReplicationGroup(t *testing.T) *replicationGroup {
	t.Helper()
	g := &replicationGroup{}
	g.primary = newNode(t, "redis-0")
	g.nodes = append(g.nodes, g.primary)
	for i := range 2 {
		g.nodes = append(g.nodes, newNode(t, fmt.Sprintf("redis-%d", i+1), "--replicaof", "127.0.0.1 "+g.primary.port))
	}
	for i := range 3 {
		g.startSentinel(t, i)
	}
	g.waitReady(t)
	return g
}

// startSentinel starts Sentinel number i. The down-after timeout of 1.5 seconds is long
// enough that a busy machine does not cause the primary to be marked as down.
func (g *replicationGroup) startSentinel(t *testing.T, i int) {
	t.Helper()
	dir, port := t.TempDir(), testutil.FreePort(t)
	config := filepath.Join(dir, "sentinel.conf") // Sentinel also stores its state here

	text := fmt.Sprintf(`bind 127.0.0.1
port %[1]s
dir %[2]s
sentinel monitor %[3]s 127.0.0.1 %[4]s 2
sentinel down-after-milliseconds %[3]s 1500
sentinel failover-timeout %[3]s 10000
sentinel parallel-syncs %[3]s 2
`, port, dir, masterName, g.primary.port)

	testutil.WriteFile(t, config, text)
	child := harness.StartChild(t, fmt.Sprintf("sentinel-%d", i), redisServer(t), config, "--sentinel")
	address := "127.0.0.1:" + port
	client := redis.NewSentinelClient(testClientOptions(address))
	t.Cleanup(func() { _ = client.Close() })
	g.sentinels = append(g.sentinels, client)
	g.addresses = append(g.addresses, address)

	harness.Eventually(t, 30*time.Second, "the Sentinel responds", func() bool {
		if child.Exited() {
			t.Fatalf("Sentinel exited during startup:\n%s", child.Log())
		}
		return client.Ping(t.Context()).Err() == nil
	})
}

// waitReady waits until the replicas are in sync and every Sentinel sees the whole group.
func (g *replicationGroup) waitReady(t *testing.T) {
	t.Helper()
	harness.Eventually(t, 60*time.Second, "the replicas are in sync and the Sentinels agree", func() bool {
		g.failOnUnplannedFailover(t)
		for _, n := range g.nodes {
			if n != g.primary && !n.replicates(t, g.primary) {
				return false
			}
		}
		return !slices.ContainsFunc(g.sentinels, func(s *redis.SentinelClient) bool { return !g.seenHealthyBy(t, s) })
	})
}

// seenHealthyBy reports whether s sees the primary, both replicas and the other Sentinels.
func (g *replicationGroup) seenHealthyBy(t *testing.T, s *redis.SentinelClient) bool {
	t.Helper()
	master, err := s.Master(t.Context(), masterName).Result()
	if err != nil || master["port"] != g.primary.port || master["flags"] != "master" || master["num-other-sentinels"] != "2" {
		return false
	}
	replicas, err := s.Replicas(t.Context(), masterName).Result()
	if err != nil || len(replicas) != 2 {
		return false
	}
	for _, r := range replicas {
		if r["flags"] != "slave" || r["master-link-status"] != "ok" || r["master-port"] != g.primary.port {
			return false
		}
	}
	return s.CkQuorum(t.Context(), masterName).Err() == nil
}

// failOnUnplannedFailover stops the test if a replica was promoted even though the test did
// not kill the primary. Such a failover can lose acknowledged writes, and the test would
// blame Signet for the loss.
func (g *replicationGroup) failOnUnplannedFailover(t *testing.T) {
	t.Helper()
	addr, err := g.sentinels[0].GetMasterAddrByName(t.Context(), masterName).Result()
	if err != nil || len(addr) != 2 {
		return
	}
	// After a planned kill, a Sentinel may keep reporting the old primary for a while. A
	// different port therefore indicates a failover only if g.primary has also been
	// demoted.
	port := addr[1]
	demoted := g.primary.info(t, "replication")["role"] == "slave"
	if port != g.primary.port && demoted {
		t.Fatalf("unplanned failover from %s to port %s; the machine may be overloaded", g.primary.name, port)
	}
}

// killPrimary kills the primary and waits until a replica accepts writes. If lagging is
// set, the replicas are disconnected first, so that the last writes are lost (see
// load.killNode).
func (g *replicationGroup) killPrimary(t *testing.T, l *load, lagging bool) *outage {
	t.Helper()
	g.waitReady(t)
	oldPrimary := g.primary
	replicas := slices.DeleteFunc(slices.Clone(g.nodes), func(n *node) bool { return n == oldPrimary })
	o := &outage{affects: everySlot, marker: "marker"}
	l.killNode(t, o, oldPrimary, replicas, lagging)
	harness.Eventually(t, 90*time.Second, "a replica becomes the primary", func() bool {
		for _, n := range replicas {
			if n.acceptsWrites(t, o.marker) {
				g.primary = n
				return true
			}
		}
		return false
	})
	o.writableAt = time.Now()
	o.restart = func() { oldPrimary.start(t, "--replicaof", "127.0.0.1 "+g.primary.port) }
	return o
}

// TestLongSentinel repeatedly kills a Sentinel-managed primary under load. The package
// documentation lists the invariants.
func TestLongSentinel(t *testing.T) {
	realtest.Long(t)
	parallelUnlessSoak(t)
	group := newReplicationGroup(t)
	stack := harness.New(t, &harness.Options{
		Replicas: replicaCount(), LogLevel: "warn", Refresh: map[string]string{"grace": grace},
		RedisServers: &harness.RedisServers{Addresses: group.addresses, MasterName: masterName},
	})
	onePrimary := []func(slot int) bool{everySlot}
	l := startLoad(t, stack, onePrimary)
	for i := range outageCount(3) {
		lagging := i%2 == 1 // every other outage loses writes
		o := group.killPrimary(t, l, lagging)
		l.waitRecovered(t, o)
		o.restart()
	}
	group.waitReady(t)
	l.finish(t)
}
