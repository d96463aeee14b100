package redistest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/testutil/polltest"
)

const slots = 16384 // the number of hash slots in every Redis Cluster

// ClusterConfig describes a cluster to start.
type ClusterConfig struct {
	Masters  int // the number of masters
	Replicas int // the number of replicas of each master
	// Config is the text of each node's configuration file, see StartConfigured; "" = plain TCP.
	Config string
	// Admin returns a client with all rights on the node at an address; nil = plain TCP without a user.
	Admin func(addr string) *redis.Client
}

// Node is a node of a cluster.
type Node struct {
	*Process

	ID    string        // the id of the node in the cluster
	Admin *redis.Client // a client with all rights on this node
}

// Cluster is a Redis Cluster.
type Cluster struct {
	Masters []*Node
	// Replicas[i] contains the replicas of Masters[i].
	Replicas [][]*Node
}

// Nodes returns all masters and replicas.
func (c *Cluster) Nodes() []*Node { return slices.Concat(c.Masters, slices.Concat(c.Replicas...)) }

// StartCluster starts a cluster, and returns when all nodes agree on its state. The slots are divided
// equally among the masters, in ascending order: the first master gets the lowest slots.
func StartCluster(t testing.TB, c ClusterConfig) *Cluster {
	t.Helper()
	if c.Admin == nil {
		c.Admin = func(addr string) *redis.Client { return redis.NewClient(&redis.Options{Addr: addr}) }
	}
	var all []*Node
	for range c.Masters * (1 + c.Replicas) {
		all = append(all, startNode(t, c))
	}
	join(t, all)
	cluster := &Cluster{Masters: all[:c.Masters]}
	for i, master := range cluster.Masters {
		firstSlot, lastSlot := i*slots/c.Masters, (i+1)*slots/c.Masters-1
		must(t, master.Admin.ClusterAddSlotsRange(t.Context(), firstSlot, lastSlot).Err())
		firstReplica := c.Masters + i*c.Replicas // all contains the masters first
		replicas := all[firstReplica : firstReplica+c.Replicas]
		for _, replica := range replicas {
			must(t, replica.Admin.ClusterReplicate(t.Context(), master.ID).Err())
		}
		cluster.Replicas = append(cluster.Replicas, replicas)
	}
	polltest.Until(t, time.Minute, "the nodes agree", func() bool {
		for _, n := range all {
			if !n.isReady(t, c.Masters) {
				return false
			}
		}
		return true
	})
	return cluster
}

// startNode starts a server in cluster mode that belongs to no cluster yet.
func startNode(t testing.TB, c ClusterConfig) *Node {
	t.Helper()
	if c.Config == "" {
		c.Config = "bind 127.0.0.1\nport PORT\nsave \"\"\ndir DIR\n"
	}
	p := StartConfigured(t, c.Config,
		"--cluster-enabled", "yes", "--cluster-port", FreePort(t), "--cluster-announce-ip", "127.0.0.1",
		"--repl-diskless-sync-delay", "0", "--cluster-allow-replica-migration", "no",
		// After this time, in ms, a replica takes the place of a master that does not answer. It is so
		// long that this never happens because the machine is busy, or because a test halts a master.
		"--cluster-node-timeout", "60000")
	admin := c.Admin(p.Addr)
	t.Cleanup(func() { _ = admin.Close() })
	id, err := admin.Do(t.Context(), "CLUSTER", "MYID").Text()
	must(t, err)
	return &Node{Process: p, Admin: admin, ID: id}
}

// join connects the nodes to one cluster.
func join(t testing.TB, all []*Node) {
	t.Helper()
	for i, n := range all {
		// Each node needs an epoch of its own: if two nodes claim the same slot, the higher epoch wins.
		must(t, n.Admin.Do(t.Context(), "CLUSTER", "SET-CONFIG-EPOCH", i+1).Err())
		bus := n.Admin.ConfigGet(t.Context(), "cluster-port").Val()["cluster-port"]
		must(t, all[0].Admin.Do(t.Context(), "CLUSTER", "MEET", "127.0.0.1", n.Port, bus).Err())
	}
	polltest.Until(t, time.Minute, "every node knows every node", func() bool {
		for _, n := range all {
			known := n.Admin.ClusterNodes(t.Context()).Val()
			if strings.Count(known, " connected") != len(all) || strings.Contains(known, "handshake") {
				return false
			}
		}
		return true
	})
}

// isReady reports whether the node knows of this number of masters, which together serve all slots. A
// replica must also be connected to its master.
func (n *Node) isReady(t testing.TB, masters int) bool {
	t.Helper()
	state := n.Admin.ClusterInfo(t.Context()).Val()
	if !strings.Contains(state, "cluster_state:ok") || !strings.Contains(state, fmt.Sprintf("cluster_size:%d", masters)) {
		return false
	}
	replication := n.Admin.Info(t.Context(), "replication").Val()
	return strings.Contains(replication, "role:master") || strings.Contains(replication, "master_link_status:up")
}

// Isolate configures the cluster so that a test can halt one node without an effect on the others: the
// other masters still serve their slots, and no replica takes the place of the halted master.
func (c *Cluster) Isolate(t testing.TB) {
	t.Helper()
	for _, n := range c.Nodes() {
		for name, value := range map[string]string{"cluster-require-full-coverage": "no", "cluster-node-timeout": "600000"} {
			must(t, n.Admin.ConfigSet(t.Context(), name, value).Err())
		}
	}
}

// Owner returns the slot of a key, and the index in Masters of the node to which StartCluster has
// assigned the slot.
func (c *Cluster) Owner(t testing.TB, key string) (master int, slot int64) {
	t.Helper()
	slot, err := c.Masters[0].Admin.ClusterKeySlot(t.Context(), key).Result()
	must(t, err)
	lastSlot := func(master int) int64 { return int64((master+1)*slots/len(c.Masters) - 1) }
	for lastSlot(master) < slot {
		master++
	}
	return master, slot
}

// BeginMigration begins to move a slot from one node to another, and moves the keys in the slot. Until Arrive is
// called, clients still send their commands to the old node. It answers with an ASK redirection if it
// does not have the key.
func (c *Cluster) BeginMigration(t testing.TB, slot int64, from, to *Node) {
	t.Helper()
	to.setSlot(t, slot, "IMPORTING", from.ID)
	from.setSlot(t, slot, "MIGRATING", to.ID)
	for _, key := range from.Admin.ClusterGetKeysInSlot(t.Context(), int(slot), 1000).Val() {
		const database, timeout = 0, 5000 // ms
		migrate := []any{"MIGRATE", "127.0.0.1", to.Port, key, database, timeout}
		if o := to.Admin.Options(); o.Username != "" {
			migrate = append(migrate, "AUTH2", o.Username, o.Password)
		}
		must(t, from.Admin.Do(t.Context(), migrate...).Err())
	}
}

// FinishMigration finishes the move that Leave began. The slot then belongs to the new node.
func (c *Cluster) FinishMigration(t testing.TB, slot int64, to *Node) {
	t.Helper()
	to.setSlot(t, slot, "NODE", to.ID)
	for _, n := range c.Masters {
		n.setSlot(t, slot, "NODE", to.ID)
	}
}

func (n *Node) setSlot(t testing.TB, slot int64, args ...any) {
	t.Helper()
	must(t, n.Admin.Do(t.Context(), append([]any{"CLUSTER", "SETSLOT", slot}, args...)...).Err())
}

// must fails the test on an error.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
