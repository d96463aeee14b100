package failover_test

import (
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/realtest"
	"signet/testutil/redistest"
)

// saveBackup makes a server write its data to disk, and returns that file's path and contents.
func saveBackup(t *testing.T, server *redis.Client) (path string, data []byte) {
	t.Helper()
	must(t, server.Save(t.Context()))
	path = filepath.Join(must(t, server.ConfigGet(t.Context(), "dir"))["dir"], "dump.rdb")
	return path, testutil.ReadFile(t, path)
}

// standalone is a set of unrelated servers, each of which can be restored from a recent backup.
type standalone struct {
	nodes   []*node
	files   map[*node]string
	backups map[*node][][]byte // by round
}

func newStandalone(nodes ...*node) *standalone {
	return &standalone{nodes: nodes, files: map[*node]string{}, backups: map[*node][][]byte{}}
}

func (s *standalone) checkpoint(t *testing.T, _ *rollbacks) {
	t.Helper()
	for _, n := range s.nodes {
		path, data := saveBackup(t, n.client)
		s.files[n], s.backups[n] = path, append(s.backups[n], data)
	}
}

func (s *standalone) rollBack(t *testing.T, r *rollbacks) (round int) {
	t.Helper()
	round = r.recentRound()
	s.restore(t, s.nodes[r.survivor%len(s.nodes)], round)
	return round
}

func (s *standalone) restore(t *testing.T, n *node, round int) {
	t.Helper()
	n.child.Kill()
	testutil.WriteFile(t, s.files[n], s.backups[n][round])
	n.start(t)
}

func TestLongRollbacksOfOneServer(t *testing.T) {
	realtest.Long(t)
	beginRollbacks(t)
	n := newNode(t, "redis")
	r := newRollbacks(t, singleServer(n), newStandalone(n))

	r.run(t)
	r.finish(t)
}

// OpenBao's standbys serve reads from their own state, which lags.
func TestLongRollbacksThroughOpenBaoStandby(t *testing.T) {
	realtest.Long(t)
	harness.OnlyOnOpenBao(t)
	beginRollbacks(t)
	active, n := harness.NewRaftVault(t), newNode(t, "redis")
	active.Must(t, http.MethodPost, "sys/namespaces/team", nil)
	o := singleServer(n)
	o.ShareServersWith = &harness.Stack{Vault: active.StartStandby(t)}
	o.EditConfig = func(config string) string {
		return strings.Replace(config, "vault:\n", "vault:\n  namespace: team\n", 1)
	}
	r := newRollbacks(t, o, newStandalone(n))
	r.Vault, r.namespace, r.standby = active, "team/", true

	r.run(t)
	r.finish(t)
}

// The sites have their own Redis, and share the log.
func TestLongRollbacksAtTwoSites(t *testing.T) {
	realtest.Long(t)
	beginRollbacks(t)
	berlin, paris := newNode(t, "redis-berlin"), newNode(t, "redis-paris")
	servers := newStandalone(berlin, paris)
	r := newRollbacks(t, singleServer(berlin), servers)
	r.separate = true
	r.reconfigure(t, 1, berlin.addr(), paris.addr())
	r.Restart(t, r.Signet(1))

	r.run(t)

	// A logout in Berlin reaches a session in Paris, and outlasts a restore there.
	x := &target{login: r.logIn(t, 1, "traveler"), client: r.portal, replica: 1, way: &way{name: "a user at the other site"}}
	r.checkpoint(t)
	harness.Eventually(t, time.Minute, "Berlin acknowledges the logout", func() bool { return r.tryRevoke(t, 0, "sessions", x.login) })
	r.awaitRevoked(t, x, 1)
	r.revoked = append(r.revoked, x)
	r.acknowledged++
	r.withoutReplicas(t, func() { servers.restore(t, paris, r.round) })
	r.round++

	r.finish(t)
}

// laggingGroup is a group whose Redis replicas receive nothing after a checkpoint, so that a
// failover goes back to it.
type laggingGroup struct{ *replicationGroup }

func (g laggingGroup) replicas() []*node {
	return slices.DeleteFunc(slices.Clone(g.nodes), func(n *node) bool { return n == g.primary })
}

func (g laggingGroup) reconnect(t *testing.T) {
	t.Helper()
	for _, n := range g.replicas() {
		must(t, n.client.ConfigSet(t.Context(), "masterauth", ""))
	}
}

func (g laggingGroup) checkpoint(t *testing.T, _ *rollbacks) {
	t.Helper()
	g.reconnect(t)
	g.waitReady(t)
	g.primary.confirmWrite(t, "marker", 2)
	cutReplication(t, g.primary, g.replicas())
}

func (g laggingGroup) rollBack(t *testing.T, r *rollbacks) (round int) {
	t.Helper()
	old := g.primary
	old.child.Kill()
	g.reconnect(t)
	g.awaitPromotion(t)
	old.start(t, "--replicaof", "127.0.0.1 "+g.primary.port)
	return r.round
}

func TestLongRollbacksWithSentinel(t *testing.T) {
	realtest.Long(t)
	beginRollbacks(t)
	g := newReplicationGroup(t)
	g.onSentinels(t, "SENTINEL", "DEBUG", "INFO-PERIOD", 500) // so that they soon see a replica reconnect
	// Sentinels promote no replica that has been cut off for ten times this, as in a slow round.
	g.onSentinels(t, "SENTINEL", "SET", masterName, "down-after-milliseconds", 6000)
	r := newRollbacks(t, g.options(), laggingGroup{g})

	r.run(t)
	r.finish(t)
}

// migratingCluster is a cluster of three primaries in which some slots are always migrating. A
// shard can be restored only from its last backup, because an older one has other slots.
type migratingCluster struct {
	*redistest.Cluster

	busPorts  []string
	moved     map[int64]int // the shard to which each slot has migrated, or is migrating
	migrating []int64
}

func newMigratingCluster(t *testing.T) *migratingCluster {
	t.Helper()
	config := "bind 127.0.0.1\nport PORT\nsave \"\"\ndir \"DIR\"\ncluster-enabled yes\ncluster-require-full-coverage no\n" +
		"cluster-announce-ip 127.0.0.1\ncluster-node-timeout 60000\n"
	c := &migratingCluster{Cluster: redistest.StartCluster(t, redistest.ClusterConfig{Masters: 3, Config: config}), moved: map[int64]int{}}
	for _, n := range c.Masters {
		c.busPorts = append(c.busPorts, must(t, n.Admin.ConfigGet(t.Context(), "cluster-port"))["cluster-port"])
	}
	return c
}

// shardOf returns the shard that holds key.
func (c *migratingCluster) shardOf(t *testing.T, key string) int {
	t.Helper()
	shard, slot := c.Owner(t, key)
	if to, ok := c.moved[slot]; ok {
		return to
	}
	return shard
}

// checkpoint ends any migrations, and begins to move these to one shard: a cursor, the
// sessions that this round revokes, one that it does not, and the users that are already revoked.
func (c *migratingCluster) checkpoint(t *testing.T, r *rollbacks) {
	t.Helper()
	c.finishMigrations(t)

	source := r.random.IntN(len(c.Masters))
	keys := must(t, c.Masters[source].Admin.Keys(t.Context(), "signet:jti:log:*"))

	// Revoking a user or a client takes two keys, which Redis rejects while their slot migrates.
	needed := map[int64]bool{}
	for _, x := range slices.Concat(r.waves[:min(2, len(r.waves))]...) {
		keys = append(keys, "signet:s:"+x.sid)
		for _, owner := range []string{"idp:" + x.user, x.client.ID} {
			_, slot := c.Owner(t, hashTag(owner))
			needed[slot] = true
		}
	}
	if n := len(r.bystanders); n > 0 {
		keys = append(keys, "signet:s:"+r.bystanders[n-1].sid)
	}
	for _, x := range r.revoked {
		keys = append(keys, hashTag("idp:"+x.user))
	}

	// With several destinations at once, their epochs race, and the nodes can disagree for good.
	to := (source + 1) % len(c.Masters)
	for _, key := range keys {
		from, slot := c.Owner(t, key)
		if _, ok := c.moved[slot]; !ok && !needed[slot] && from != to {
			c.moved[slot], c.migrating = to, append(c.migrating, slot)
			c.BeginMigration(t, slot, c.Masters[from], c.Masters[to])
		}
	}
	c.save(t)
}

func (c *migratingCluster) save(t *testing.T) {
	t.Helper()
	for _, n := range c.Masters {
		saveBackup(t, n.Admin)
		must(t, n.Admin.ClusterSaveConfig(t.Context()))
	}
}

func (c *migratingCluster) rollBack(t *testing.T, r *rollbacks) (round int) {
	t.Helper()
	shard := r.random.IntN(len(c.Masters))
	c.Masters[shard].Kill(t)
	c.start(t, shard)
	return r.round
}

func (c *migratingCluster) finishMigrations(t *testing.T) {
	t.Helper()
	for _, slot := range c.migrating {
		c.FinishMigration(t, slot, c.Masters[c.moved[slot]])
	}
	c.migrating = nil
}

func (c *migratingCluster) start(t *testing.T, shard int) {
	t.Helper()
	n := c.Masters[shard]
	n.Restart(t, "--cluster-port", c.busPorts[shard])
	harness.Eventually(t, time.Minute, "the shard serves its slots", func() bool {
		return strings.Contains(n.Admin.ClusterInfo(t.Context()).Val(), "cluster_state:ok")
	})
}

// needs reports whether a shard has the revoked-before time of x's subject or of its login.
func (c *migratingCluster) needs(t *testing.T, x *target, shard int) bool {
	t.Helper()
	tags := []string{hashTag("idp:" + x.user)}
	reference, _ := harness.Claims(t, x.access)["signet_login"].(string)
	for part := range strings.SplitSeq(reference, ".") {
		if _, err := strconv.ParseInt(part, 10, 64); err != nil { // a hash, not a time
			tags = append(tags, "{"+part+"}")
		}
	}
	return slices.ContainsFunc(tags, func(tag string) bool { return c.shardOf(t, tag) == shard })
}

// hashTag returns the hash tag of the keys for a subject or a client.
func hashTag(name string) string {
	sum := sha256.Sum256([]byte(name))
	return "{" + base64.RawURLEncoding.EncodeToString(sum[:])[:22] + "}"
}

func TestLongRollbacksInMigratingCluster(t *testing.T) {
	realtest.Long(t)
	beginRollbacks(t)
	c := newMigratingCluster(t)
	var addresses []string
	for _, n := range c.Masters {
		addresses = append(addresses, n.Addr)
	}
	r := newRollbacks(t, harness.Options{RedisServers: &harness.RedisServers{Addresses: addresses, Cluster: true}}, c)
	r.endRound = c.finishMigrations // a login takes several keys too, and could meet a migrating slot

	r.run(t)
	testDeadShard(t, r, c)
	r.finish(t)
}

// testDeadShard checks that a dead shard stops only the refreshes of sessions that have a key on it,
// even though another shard has gone back meanwhile, for a replica that has just started. A refresh
// needs its record, and the revoked-before times of its subject, its client and its login.
func testDeadShard(t *testing.T, r *rollbacks, c *migratingCluster) {
	t.Helper()
	dead := (c.shardOf(t, hashTag(r.portal.ID)) + 1) % len(c.Masters)
	restored := (dead + 1) % len(c.Masters)
	sessionOn := func(shard int) (x *target) {
		for x == nil || c.shardOf(t, "signet:s:"+x.sid) != shard || (shard != dead && c.needs(t, x, dead)) {
			x = r.newTarget(t, startSession)
		}
		return x
	}
	stopped, ended := sessionOn(dead), sessionOn(dead)
	kept, revoked := sessionOn(restored), sessionOn(restored)
	c.save(t)
	harness.Eventually(t, time.Minute, "the logout is acknowledged", func() bool { return r.tryRevoke(t, 0, "session", revoked.login) })
	revoked.way = &way{name: "a session on a restored shard"}
	r.revoked = append(r.revoked, revoked)
	r.acknowledged++

	r.VaultLink.Cut()
	c.Masters[restored].Kill(t)
	c.start(t, restored)
	r.checkWithoutVault(t, 0)
	c.Masters[dead].Kill(t)
	r.VaultLink.Restore()
	r.Restart(t, r.Signet(1))

	expect.Equal(t, "status of a logout on the dead shard", r.revoke(t, 0, "session", ended.login), http.StatusServiceUnavailable)
	ended.way = &way{name: "a session on a dead shard"}
	r.revoked = append(r.revoked, ended)
	r.wantActive(t, "with a dead shard", false, []login{revoked.login, ended.login})
	r.wantActive(t, "with a dead shard", true, []login{stopped.login, kept.login})

	for replica := range 2 {
		if r.refreshes(t, replica, revoked) {
			t.Errorf("replica %d has lost a revocation while another shard is dead", replica)
		}
		if !r.refreshes(t, replica, kept) {
			t.Errorf("replica %d rejects a session that has no key on the dead shard", replica)
		}
		r.Signet(replica).Refresh(t, r.portal, stopped.refresh).Want(t, http.StatusServiceUnavailable)
	}

	c.start(t, dead)
	r.bystanders = append(r.bystanders, stopped, kept)
	r.check(t)
}
