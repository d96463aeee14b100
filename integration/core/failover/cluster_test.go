package failover_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/realtest"
)

const numSlots = 16384 // hash slots in a Redis Cluster

// cluster is a three-shard Redis Cluster.
type cluster struct {
	nodes  []*node
	ids    map[*node]string // cluster node IDs
	shards []*shard
	owner  [numSlots]*shard // indexed by slot
}

// shard is a primary and its replica.
type shard struct{ primary, replica *node }

// newCluster starts a cluster and waits for it to converge.
func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{ids: map[*node]string{}}

	for i := range 6 {
		n := newNode(t, "redis-"+strconv.Itoa(i), "--cluster-enabled", "yes", "--cluster-port", testutil.FreePort(t),
			// The timeout is long enough that a node is not marked as failed just because
			// the machine is busy.
			"--cluster-node-timeout", "1500",
			// Promote replicas no matter how stale they are, keep serving when some slots
			// have no primary, and never move a replica to another shard.
			"--cluster-replica-validity-factor", "0", "--cluster-require-full-coverage", "no", "--cluster-allow-replica-migration", "no")

		c.nodes = append(c.nodes, n)
		id, ok := must(t, n.client.Do(t.Context(), "CLUSTER", "MYID")).(string)
		if !ok {
			t.Fatal("CLUSTER MYID did not return a string")
		}
		c.ids[n] = id
		must(t, n.client.Do(t.Context(), "CLUSTER", "SET-CONFIG-EPOCH", i+1)) // epochs must be unique
	}

	c.meet(t)
	for i := range 3 {
		s := &shard{primary: c.nodes[i], replica: c.nodes[i+3]}
		c.shards = append(c.shards, s)
		firstSlot, lastSlot := i*numSlots/3, (i+1)*numSlots/3-1
		must(t, s.primary.client.ClusterAddSlotsRange(t.Context(), firstSlot, lastSlot))
		for slot := firstSlot; slot <= lastSlot; slot++ {
			c.owner[slot] = s
		}
		must(t, s.replica.client.ClusterReplicate(t.Context(), c.ids[s.primary]))
	}

	c.waitReady(t)
	return c
}

// meet joins the nodes into one cluster and waits until they have all discovered each
// other.
func (c *cluster) meet(t *testing.T) {
	t.Helper()
	for _, n := range c.nodes[1:] {
		clusterPort := n.args[slices.Index(n.args, "--cluster-port")+1]
		must(t, c.nodes[0].client.Do(t.Context(), "CLUSTER", "MEET", "127.0.0.1", n.port, clusterPort))
	}
	harness.Eventually(t, 60*time.Second, "all nodes have discovered each other", func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *node) bool {
			nodeList, err := n.client.ClusterNodes(t.Context()).Result()
			return err != nil || strings.Count(nodeList, " connected") != len(c.nodes) || strings.Contains(nodeList, "handshake")
		})
	})
}

// waitReady waits until the replicas are in sync and every node sees the expected topology.
func (c *cluster) waitReady(t *testing.T) {
	t.Helper()
	harness.Eventually(t, 60*time.Second, "the replicas are in sync and the nodes agree on the topology", func() bool {
		c.failOnUnplannedFailover(t)
		for _, s := range c.shards {
			if !s.replica.replicates(t, s.primary) {
				return false
			}
		}
		return !slices.ContainsFunc(c.nodes, func(n *node) bool { return !c.looksHealthyTo(t, n) })
	})
}

// looksHealthyTo reports whether, from n's point of view, all nodes are connected and the
// slots are assigned as expected.
func (c *cluster) looksHealthyTo(t *testing.T, n *node) bool {
	t.Helper()
	state, err := n.client.ClusterInfo(t.Context()).Result()
	if err != nil || !strings.Contains(state, "cluster_state:ok") || !strings.Contains(state, "cluster_slots_ok:16384") {
		return false
	}
	nodeList, err := n.client.ClusterNodes(t.Context()).Result()
	if err != nil || strings.Contains(nodeList, "fail") || strings.Count(nodeList, " connected") != len(c.nodes) {
		return false
	}
	shards, err := n.client.ClusterShards(t.Context()).Result()
	return err == nil && !slices.ContainsFunc(shards, func(s redis.ClusterShard) bool { return !c.matchesLayout(s) })
}

// matchesLayout reports whether a shard in a CLUSTER SHARDS reply has the primary and
// replica that the test expects for its slots.
func (c *cluster) matchesLayout(got redis.ClusterShard) bool {
	roles := map[string]string{}
	for _, n := range got.Nodes {
		roles[n.ID] = n.Role
	}
	for _, slotRange := range got.Slots {
		for slot := slotRange.Start; slot <= slotRange.End; slot++ {
			want := c.owner[slot]
			if len(roles) != 2 || roles[c.ids[want.primary]] != "master" || roles[c.ids[want.replica]] != "replica" {
				return false
			}
		}
	}
	return true
}

// failOnUnplannedFailover stops the test if a replica was promoted even though the test did
// not kill its primary. Such a failover can lose acknowledged writes, and the test would
// wrongly attribute the loss to Signet.
func (c *cluster) failOnUnplannedFailover(t *testing.T) {
	t.Helper()
	for _, s := range c.shards {
		if s.primary.info(t, "replication")["role"] == "slave" {
			t.Fatalf("unplanned failover of %s; the machine may be overloaded", s.primary.name)
		}
	}
}

// killPrimary kills a shard's primary and waits until its replica accepts writes. See
// load.killNode for the meaning of lagging.
func (c *cluster) killPrimary(t *testing.T, l *load, s *shard, lagging bool) *outage {
	t.Helper()
	c.waitReady(t)
	owner := c.owner // copied so that later slot moves do not affect this outage
	o := &outage{affects: func(slot int) bool { return owner[slot] == s }}
	o.marker = keyInSlots(o.affects)
	l.killNode(t, o, s.primary, []*node{s.replica}, lagging)
	s.primary, s.replica = s.replica, s.primary
	harness.Eventually(t, 90*time.Second, "the replica becomes the primary", func() bool { return s.primary.acceptsWrites(t, o.marker) })
	o.writableAt = time.Now()
	o.restart = func() { s.replica.start(t) } // rejoins using the cluster config file in its directory
	return o
}

// moveSlot migrates a slot to another shard under load. It completes the migration only
// after the old owner has sent an ASK redirect, so that Signet has to follow one. See
// https://redis.io/docs/latest/commands/cluster-setslot/.
func (c *cluster) moveSlot(t *testing.T, slot int, dst *shard) {
	t.Helper()
	src := c.owner[slot]
	setSlot := func(n *node, args ...any) {
		t.Helper()
		must(t, n.client.Do(t.Context(), append([]any{"CLUSTER", "SETSLOT", slot}, args...)...))
	}
	setSlot(dst.primary, "IMPORTING", c.ids[src.primary])
	setSlot(src.primary, "MIGRATING", c.ids[dst.primary])
	redirectsBefore := src.primary.errorCount(t, "ASK")

	for {
		keys := must(t, src.primary.client.ClusterGetKeysInSlot(t.Context(), slot, 100))
		if len(keys) == 0 {
			break
		}
		const database, timeout = 0, 5000 // timeout in ms
		migrate := []any{"MIGRATE", "127.0.0.1", dst.primary.port, "", database, timeout, "KEYS"}
		for _, key := range keys {
			migrate = append(migrate, key)
		}
		must(t, src.primary.client.Do(t.Context(), migrate...))
	}

	harness.Eventually(t, 20*time.Second, "a refresh receives an ASK redirect", func() bool { return src.primary.errorCount(t, "ASK") > redirectsBefore })
	setSlot(dst.primary, "NODE", c.ids[dst.primary])
	setSlot(src.primary, "NODE", c.ids[dst.primary])
	c.owner[slot] = dst
}

func (c *cluster) addresses() []string {
	var all []string
	for _, n := range c.nodes {
		all = append(all, n.addr())
	}
	return all
}

// TestLongCluster kills one Redis Cluster primary after another under load. Before each
// kill, it moves one of that primary's slots to another shard, choosing a slot that holds a
// live session. The package documentation lists the invariants that the test checks.
func TestLongCluster(t *testing.T) {
	realtest.Long(t)
	parallelUnlessSoak(t)
	redisCluster := newCluster(t)
	stack := harness.New(t, &harness.Options{
		Replicas: replicaCount(), LogLevel: "warn", Refresh: map[string]string{"grace": grace},
		RedisServers: &harness.RedisServers{Addresses: redisCluster.addresses(), Cluster: true},
	})
	var primaries []func(slot int) bool // each function reports whether one shard owns the slot
	for _, s := range redisCluster.shards {
		primaries = append(primaries, func(slot int) bool { return redisCluster.owner[slot] == s })
	}
	l := startLoad(t, stack, primaries)

	moved := 0
	for i := range outageCount(2) {
		s, next := redisCluster.shards[i%3], redisCluster.shards[(i+1)%3]
		// Pick a caller with only one session, so that the session is refreshed continuously
		// while its slot moves.
		for _, c := range l.callers {
			if !c.isLoginService && redisCluster.owner[c.ownSession.slot] == s {
				redisCluster.moveSlot(t, c.ownSession.slot, next)
				moved++
				break
			}
		}

		lagging := i%2 == 1 // every other outage loses writes
		o := redisCluster.killPrimary(t, l, s, lagging)
		l.waitRecovered(t, o)
		o.restart()
	}

	redisCluster.waitReady(t)
	if moved == 0 {
		t.Error("no slot with a live session was moved")
	}
	l.finish(t)
}

// must returns the result of a command that must succeed.
func must[T any](t *testing.T, command interface{ Result() (T, error) }) T {
	t.Helper()
	val, err := command.Result()
	if err != nil {
		t.Fatalf("%v: %v", command, err)
	}
	return val
}
