package failover_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/realtest"
)

func singleServer(n *node) harness.Options {
	return harness.Options{RedisServers: &harness.RedisServers{Addresses: []string{n.addr()}}}
}

func (g *replicationGroup) options() harness.Options {
	return harness.Options{RedisServers: &harness.RedisServers{Addresses: g.addresses, MasterName: masterName}}
}

func (g *replicationGroup) onSentinels(t *testing.T, args ...any) {
	t.Helper()
	for _, s := range g.sentinels {
		cmd := redis.NewCmd(t.Context(), args...)
		_ = s.Process(t.Context(), cmd) // must checks the error
		must(t, cmd)
	}
}

// awaitPromotion waits until a Sentinel names another primary. It returns the last time at which the
// first Sentinel is known not to have done so.
func (g *replicationGroup) awaitPromotion(t *testing.T) (notYet time.Time) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, "a replica is promoted", func() bool {
		asked := time.Now()
		addr := g.sentinels[0].GetMasterAddrByName(t.Context(), masterName).Val()
		for _, n := range g.nodes {
			if n != g.primary && len(addr) == 2 && addr[1] == n.port {
				g.primary = n
				return true
			}
		}
		notYet = asked
		return false
	})
	return notYet
}

// In a planned failover, the old primary keeps accepting writes for a moment.
func TestLongRevocationsOutlastPlannedFailover(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	g := newReplicationGroup(t)
	g.onSentinels(t, "SENTINEL", "SET", masterName, "down-after-milliseconds", 10_000)
	l := startLogouts(t, newLogoutSite(t, g.options()))
	for i := 0; i < 5 && l.restored(t) == 0; i++ { // not every failover loses a write
		g.waitReady(t)
		from := time.Now()
		harness.Eventually(t, time.Minute, "the failover starts", func() bool { return g.sentinels[0].Failover(t.Context(), masterName).Err() == nil })
		if notYet := g.awaitPromotion(t); notYet.After(from) { // that Sentinel leads, so it knows first
			from = notYet
		}
		l.wantRevokedAfterSwitch(t, g.primary, from)
	}
	l.finish(t, g.primary)
}

// Signet, the primary and one Redis replica are cut off from the Sentinels and the other Redis
// replica, so revocations are acknowledged and then discarded. The Sentinels learn addresses
// from the servers and would bypass a proxy, so the test cuts links by withdrawing permissions.
func TestLongRevocationsOutlastPartition(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	g := newReplicationGroup(t)
	minority, majority := g.nodes[:2], g.nodes[2]
	const user, password = "remote", "test-password"
	connect := []any{"ACL", "SETUSER", user, "on", ">" + password, "~*", "&*", "+@all"}
	for _, n := range g.nodes {
		must(t, n.client.Do(t.Context(), connect...))
	}
	g.onSentinels(t, connect...)
	g.onSentinels(t, "SENTINEL", "SET", masterName, "auth-user", user, "auth-pass", password, "down-after-milliseconds", 4000)
	l := startLogouts(t, newLogoutSite(t, g.options(),
		"sentinel_username: "+user, fmt.Sprintf("sentinel_password: {file: %q}", testutil.TempFile(t, "password", password))))

	g.primary.confirmWrite(t, "marker", 2)
	must(t, majority.client.ConfigSet(t.Context(), "masterauth", "wrong"))
	must(t, majority.client.ClientKillByFilter(t.Context(), "TYPE", "master"))
	for _, cut := range [][]any{{"ACL", "SETUSER", user, "-@all"}, {"CLIENT", "KILL", "USER", user}} {
		g.onSentinels(t, cut...)
		for _, n := range minority {
			must(t, n.client.Do(t.Context(), cut...))
		}
	}
	g.awaitPromotion(t)
	l.await(t)

	healed := time.Now()
	for _, n := range minority {
		must(t, n.client.Do(t.Context(), connect...))
	}
	g.onSentinels(t, connect...)
	l.wantRevokedAfterSwitch(t, majority, healed)
	l.finish(t, majority)
}

func TestLongRevocationsOutlastTruncatedAOF(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	dir := t.TempDir()
	n := newNode(t, "redis", "--appendonly", "yes", "--dir", dir)
	l := startLogouts(t, newLogoutSite(t, singleServer(n)))
	file := filepath.Join(dir, "appendonlydir", "appendonly.aof.1.incr.aof")
	size := len(testutil.ReadFile(t, file))
	l.await(t)
	n.child.Kill()
	if err := os.Truncate(file, int64(size)+10); err != nil { // in the middle of a command
		t.Fatal(err)
	}
	n.start(t)
	l.wantRevokedOn(t, n)
	l.finish(t, n)
}

func TestLongRevocationsOutlastClusterFailover(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	c := newCluster(t)
	l := startLogouts(t, newLogoutSite(t, harness.Options{RedisServers: &harness.RedisServers{Addresses: c.addresses(), Cluster: true}}))
	c.waitReady(t)
	untouched := l.newLogins(t, 12)
	lost := c.shards[0]
	lost.primary.confirmWrite(t, keyInSlots(func(slot int) bool { return c.owner[slot] == lost }), 1)
	cutReplication(t, lost.primary, []*node{lost.replica})
	l.await(t)
	checks := startChecks(t, l.logoutSite, untouched, l.confirmed())
	lost.primary.child.Kill()
	l.wantRevokedOn(t, lost.replica)
	checks.finish(t)
	l.finish(t, lost.replica, c.shards[1].primary, c.shards[2].primary)
}
