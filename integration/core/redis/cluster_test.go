package redis_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
	"signet/testutil"
	"signet/testutil/redistest"
)

// TestCluster runs three masters with one replica each, using redis.conf, users.acl and
// mutual TLS. It checks that the signet user's ACL rules are sufficient, as are the previous
// release's, and that every rule in clusterGrants is needed. It also tests revocation while a
// slot is being migrated.
func TestCluster(t *testing.T) {
	t.Parallel()
	install := newInstallation(t, currentFiles)
	c := redistest.StartCluster(t, redistest.ClusterConfig{
		Masters: 3, Replicas: 1, Config: install.config(t, currentFiles+"/redis.conf"),
		Admin: func(addr string) *redis.Client { return install.openAdmin(t, addr) },
	})
	// The client uses these two seed nodes to discover the others.
	config := install.signetConfig(c.Masters[0].Addr, c.Masters[1].Addr)
	config.Cluster = true
	try := func() (denied []string, err error) {
		client := redistest.Open(t, config)
		defer func() { _ = client.Close() }()
		for _, n := range c.Nodes() {
			resetDenials(t, n.Admin)
		}
		err = runAllOperations(t.Context(), client)
		for _, n := range c.Nodes() {
			denied = append(denied, readDenials(t, n.Admin, "signet")...)
		}
		return denied, err
	}
	requireNoDenials(t, try)
	setRulesInCluster(t, c, userRules(t, readWithPasswords(t, releasedFiles+"/users.acl"), "signet"))
	requireNoDenials(t, try)

	// Remove each rule in clusterGrants in turn.
	rules := userRules(t, readWithPasswords(t, currentFiles+"/users.acl"), "signet")
	for _, rule := range clusterGrants {
		if rule == "+asking" { // needed only during slot migration; see testSlotMigration
			continue
		}
		setRulesInCluster(t, c, withoutRule(rules, rule))
		requireDenial(t, rule, try)
	}
	setRulesInCluster(t, c, rules)

	testSlotMigration(t, c, redistest.Open(t, config), rules)
}

// setRulesInCluster replaces the signet user's rules on every node.
func setRulesInCluster(t *testing.T, c *redistest.Cluster, rules []string) {
	t.Helper()
	for _, n := range c.Nodes() {
		setRules(t, n.Admin, "signet", rules)
	}
}

// testSlotMigration checks that +asking is necessary and sufficient to inspect and revoke a session
// during slot migration, when the client must follow an ASK redirect.
func testSlotMigration(t *testing.T, c *redistest.Cluster, client redis.UniversalClient, rules []string) {
	t.Helper()
	store := newStore(client)
	token, session := mustLogin(t, store)
	from, slot := c.Owner(t, "signet:s:"+session.SID)
	to := (from + 1) % len(c.Masters)

	// The session moves to the new node, but clients still try the old node first.
	c.BeginMigration(t, slot, c.Masters[from], c.Masters[to])
	testutil.PollUntil(t, time.Minute, "the session is found", func() bool {
		_, err := store.Inspect(t.Context(), token, clientID)
		return err == nil
	})
	setRulesInCluster(t, c, withoutRule(rules, "+asking"))

	requireDenial(t, "+asking", func() ([]string, error) {
		_, err := store.Inspect(t.Context(), token, clientID)
		if err == nil {
			t.Error("session was found without +asking")
		}
		return readDenials(t, c.Masters[to].Admin, "signet"), err
	})

	setRulesInCluster(t, c, rules)
	testutil.PollUntil(t, time.Minute, "the session is revoked on its new node", func() bool {
		_, err := store.Revoke(t.Context(), session.SID, refresh.Owner{})
		if redis.HasErrorPrefix(err, "ASK") {
			t.Fatalf("client did not follow the redirect: %v", err)
		}
		return err == nil
	})
}
