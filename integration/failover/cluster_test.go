package failover_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/integration"
	"signet/testutil/redistest"
)

const slots = 16384 // of every Redis Cluster

// cluster is a Redis Cluster of three shards.
type cluster struct {
	nodes  []*node
	ids    map[*node]string // the id by which the cluster knows each node
	shards []*shard
	owner  [slots]*shard // the shard that has each slot
}

// shard is a primary and its replica.
type shard struct{ primary, replica *node }

// newCluster starts a cluster, and returns when all of its nodes agree.
func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{ids: map[*node]string{}}
	for i := range 6 {
		n := newNode(t, "redis-"+strconv.Itoa(i), "--cluster-enabled", "yes", "--cluster-port", redistest.FreePort(t),
			// A node that does not answer for 1.5 seconds is taken for failed. A node that is only
			// slow, because the machine is busy, answers sooner.
			"--cluster-node-timeout", "1500",
			// A replica may become the primary however old its data are. If some slots have no primary, the
			// other slots keep working. A replica never moves to another shard.
			"--cluster-replica-validity-factor", "0", "--cluster-require-full-coverage", "no", "--cluster-allow-replica-migration", "no")
		c.nodes = append(c.nodes, n)
		id, ok := must(t, n.client.Do(t.Context(), "CLUSTER", "MYID")).(string)
		if !ok {
			t.Fatal("CLUSTER MYID is no string")
		}
		c.ids[n] = id
		must(t, n.client.Do(t.Context(), "CLUSTER", "SET-CONFIG-EPOCH", i+1)) // no two nodes may have the same epoch
	}
	c.meet(t)
	for i := range 3 {
		s := &shard{primary: c.nodes[i], replica: c.nodes[i+3]}
		c.shards = append(c.shards, s)
		from, to := i*slots/3, (i+1)*slots/3-1
		must(t, s.primary.client.ClusterAddSlotsRange(t.Context(), from, to))
		for slot := from; slot <= to; slot++ {
			c.owner[slot] = s
		}
		must(t, s.replica.client.ClusterReplicate(t.Context(), c.ids[s.primary]))
	}
	c.waitReady(t)
	return c
}

// meet joins all nodes into one cluster, and returns when every node knows the others.
func (c *cluster) meet(t *testing.T) {
	t.Helper()
	for _, n := range c.nodes[1:] {
		clusterPort := n.args[slices.Index(n.args, "--cluster-port")+1]
		must(t, c.nodes[0].client.Do(t.Context(), "CLUSTER", "MEET", "127.0.0.1", n.port, clusterPort))
	}
	integration.Eventually(t, 60*time.Second, "every node knows every node", func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *node) bool {
			known, err := n.client.ClusterNodes(t.Context()).Result()
			return err != nil || strings.Count(known, " connected") != len(c.nodes) || strings.Contains(known, "handshake")
		})
	})
}

// waitReady returns when the replicas have all data, and every node agrees with owner about the
// slots and takes no other node for failed.
func (c *cluster) waitReady(t *testing.T) {
	t.Helper()
	integration.Eventually(t, 60*time.Second, "the replicas have all data, and the nodes agree", func() bool {
		c.failOnUnplannedFailover(t)
		for _, s := range c.shards {
			if !s.replica.replicates(t, s.primary) {
				return false
			}
		}
		return !slices.ContainsFunc(c.nodes, func(n *node) bool { return !c.isKnownBy(t, n) })
	})
}

// isKnownBy reports whether a node describes the cluster as it is: all nodes are connected, and
// each shard has its slots.
func (c *cluster) isKnownBy(t *testing.T, n *node) bool {
	t.Helper()
	state, err := n.client.ClusterInfo(t.Context()).Result()
	if err != nil || !strings.Contains(state, "cluster_state:ok") || !strings.Contains(state, "cluster_slots_ok:16384") {
		return false
	}
	known, err := n.client.ClusterNodes(t.Context()).Result()
	if err != nil || strings.Contains(known, "fail") || strings.Count(known, " connected") != len(c.nodes) {
		return false
	}
	shards, err := n.client.ClusterShards(t.Context()).Result()
	return err == nil && !slices.ContainsFunc(shards, func(s redis.ClusterShard) bool { return !c.matchesLayout(s) })
}

// matchesLayout reports whether a node's description of a shard has the primary and the replica
// that really serve the shard's slots.
func (c *cluster) matchesLayout(described redis.ClusterShard) bool {
	roles := map[string]string{}
	for _, n := range described.Nodes {
		roles[n.ID] = n.Role
	}
	for _, slotRange := range described.Slots {
		for slot := slotRange.Start; slot <= slotRange.End; slot++ {
			want := c.owner[slot]
			if len(roles) != 2 || roles[c.ids[want.primary]] != "master" || roles[c.ids[want.replica]] != "replica" {
				return false
			}
		}
	}
	return true
}

// failOnUnplannedFailover ends the test if the cluster has promoted a replica whose primary was
// not killed. Such a failover may have lost acknowledged writes, and the test would blame Signet
// for them.
func (c *cluster) failOnUnplannedFailover(t *testing.T) {
	t.Helper()
	for _, s := range c.shards {
		if s.primary.info(t, "replication")["role"] == "slave" {
			t.Fatalf("the cluster took %s for dead, though nobody killed it: was this machine too busy?", s.primary.name)
		}
	}
}

// killPrimary kills a shard's primary, and returns when its replica takes writes. With lagging,
// the replica lacks the last writes: see load.killNode.
func (c *cluster) killPrimary(t *testing.T, l *load, s *shard, lagging bool) *outage {
	t.Helper()
	c.waitReady(t)
	owner := c.owner // a copy, because slots that move later still belong to this outage
	o := &outage{affects: func(slot int) bool { return owner[slot] == s }}
	o.marker = keyInSlots(o.affects)
	l.killNode(t, o, s.primary, []*node{s.replica}, lagging)
	s.primary, s.replica = s.replica, s.primary
	integration.Eventually(t, 90*time.Second, "the replica becomes the primary", func() bool { return s.primary.takesWrites(t, o.marker) })
	o.writable = time.Now()
	o.restart = func() { s.replica.start(t) } // a file in the node's directory says to which cluster it belongs
	return o
}

// moveSlot moves a slot to another shard, while callers refresh the sessions in the slot. As long
// as the slot is moving, the old owner answers requests for keys that have moved with the
// redirection ASK. moveSlot completes the move only after such an answer, so that Signet had to
// follow one.
// https://redis.io/docs/latest/commands/cluster-setslot/
func (c *cluster) moveSlot(t *testing.T, slot int, to *shard) {
	t.Helper()
	from := c.owner[slot]
	setSlot := func(at *node, args ...any) {
		t.Helper()
		must(t, at.client.Do(t.Context(), append([]any{"CLUSTER", "SETSLOT", slot}, args...)...))
	}
	setSlot(to.primary, "IMPORTING", c.ids[from.primary])
	setSlot(from.primary, "MIGRATING", c.ids[to.primary])
	asksBefore := from.primary.errorCount(t, "ASK")
	for { // move all keys, some at a time
		keys := must(t, from.primary.client.ClusterGetKeysInSlot(t.Context(), slot, 100))
		if len(keys) == 0 {
			break
		}
		const database, timeout = 0, 5000 // the timeout is in ms
		migrate := []any{"MIGRATE", "127.0.0.1", to.primary.port, "", database, timeout, "KEYS"}
		for _, key := range keys {
			migrate = append(migrate, key)
		}
		must(t, from.primary.client.Do(t.Context(), migrate...))
	}
	integration.Eventually(t, 20*time.Second, "a refresh is redirected by ASK", func() bool { return from.primary.errorCount(t, "ASK") > asksBefore })
	setSlot(to.primary, "NODE", c.ids[to.primary])
	setSlot(from.primary, "NODE", c.ids[to.primary])
	c.owner[slot] = to
}

func (c *cluster) addresses() []string {
	var all []string
	for _, n := range c.nodes {
		all = append(all, n.addr())
	}
	return all
}

// TestLongCluster kills one primary after another of a Redis Cluster under load. Before each
// kill it moves a slot with a live session from that primary to another shard. The package
// comment says what must become of the sessions.
func TestLongCluster(t *testing.T) {
	parallelUnlessSoak(t)
	redisCluster := newCluster(t)
	stack := integration.New(t, &integration.Options{
		Replicas: replicaCount(), LogLevel: "warn", Refresh: map[string]string{"grace": grace},
		RedisServers: &integration.RedisServers{Addresses: redisCluster.addresses(), Cluster: true},
	})
	var parts []func(slot int) bool // the slots of each shard
	for _, s := range redisCluster.shards {
		parts = append(parts, func(slot int) bool { return redisCluster.owner[slot] == s })
	}
	l := startLoad(t, stack, parts)
	moved := 0
	for i := range outageCount(2) {
		s, next := redisCluster.shards[i%3], redisCluster.shards[(i+1)%3]
		// Move the slot of one session from s to next. A caller that is no login service has only one
		// session, so it refreshes that session all the time, also while the slot moves.
		for _, c := range l.callers {
			if !c.isLoginService && redisCluster.owner[c.own.slot] == s {
				redisCluster.moveSlot(t, c.own.slot, next)
				moved++
				break
			}
		}
		lagging := i%2 == 1 // every second outage loses writes: see load.killNode
		o := redisCluster.killPrimary(t, l, s, lagging)
		l.waitRecovered(t, o)
		o.restart()
	}
	redisCluster.waitReady(t)
	t.Logf("%d slots with live sessions moved", moved)
	l.finish(t)
}

// must returns the result of a command, and fails the test if it is an error.
func must[T any](t *testing.T, command interface{ Result() (T, error) }) T {
	t.Helper()
	answer, err := command.Result()
	if err != nil {
		t.Fatalf("%v: %v", command, err)
	}
	return answer
}
