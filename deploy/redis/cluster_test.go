package deployredis_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
	"signet/testutil/polltest"
	"signet/testutil/redistest"
)

// TestCluster starts a cluster of three masters with a replica each. The servers run with
// redis.conf and users.acl, over TLS with client certificates. The user signet must be allowed
// everything that Signet does. Without any one of the rules for clusters something must be refused.
// The test also checks revocations while the replicas do not answer, and sessions whose slot is
// being moved.
func TestCluster(t *testing.T) {
	t.Parallel()
	install := newInstallation(t)
	c := redistest.StartCluster(t, redistest.ClusterConfig{
		Masters: 3, Replicas: 1, Config: install.config(t, "redis.conf"),
		Admin: func(addr string) *redis.Client { return install.openAdmin(t, addr) },
	})
	// The client learns the addresses of the other nodes from these two.
	config := install.signetConfig(c.Masters[0].Addr, c.Masters[1].Addr)
	config.Cluster = true
	const replicas = 1
	// try does everything that Signet does, and returns what any node has refused.
	try := func() (refused []string, err error) {
		client := redistest.Open(t, config)
		for _, n := range c.Nodes() {
			resetRefusals(t, n.Admin)
		}
		err = doEverything(t.Context(), client, replicas)
		for _, n := range c.Nodes() {
			refused = append(refused, refusals(t, n.Admin, "signet")...)
		}
		return refused, err
	}
	wantAllAllowed(t, try)

	// Each rule for clusters is removed in turn.
	rules := rulesOf(t, filledIn(t, "users.acl"), "signet")
	for _, rule := range clusterGrants {
		if rule == "+asking" { // needed only while a slot is being moved: testMovingSlot checks it
			continue
		}
		setRulesInCluster(t, c, without(rules, rule))
		if refused, _ := try(); len(refused) == 0 {
			t.Errorf("without %s nothing is refused", rule)
		}
	}
	setRulesInCluster(t, c, rules)

	var replicaProcesses []*redistest.Process
	for _, replicas := range c.Replicas {
		replicaProcesses = append(replicaProcesses, replicas[0].Process)
	}
	testRevocationWithoutReplicas(t, redistest.Open(t, config), replicaProcesses...)
	testMovingSlot(t, c, redistest.Open(t, config), rules)
}

// setRulesInCluster replaces the rules of the user signet on every node.
func setRulesInCluster(t *testing.T, c *redistest.Cluster, rules []string) {
	t.Helper()
	for _, n := range c.Nodes() {
		setRules(t, n.Admin, "signet", rules)
	}
}

// testMovingSlot checks a session while its slot is being moved to another node. The old node
// redirects the client, which must then send the command ASKING to the new node. So Signet must be
// able to inspect and revoke the session with the rule +asking, and not without it.
func testMovingSlot(t *testing.T, c *redistest.Cluster, client redis.UniversalClient, rules []string) {
	t.Helper()
	store := newStore(client, 1)
	token, session := mustLogin(t, store)
	from, slot := c.Owner(t, "signet:s:"+session.SID)
	to := (from + 1) % len(c.Masters)
	// Leave moves the session to the new node. Clients still ask the old node first.
	c.BeginMigration(t, slot, c.Masters[from], c.Masters[to])
	polltest.Until(t, time.Minute, "the session is found", func() bool {
		_, err := store.Inspect(t.Context(), token, clientID)
		return err == nil
	})
	setRulesInCluster(t, c, without(rules, "+asking"))
	if _, err := store.Inspect(t.Context(), token, clientID); err == nil {
		t.Error("the session is found without +asking")
	}
	setRulesInCluster(t, c, rules)
	polltest.Until(t, time.Minute, "the session is revoked on its new node", func() bool {
		_, err := store.Revoke(t.Context(), session.SID, refresh.Owner{})
		if redis.HasErrorPrefix(err, "ASK") {
			t.Fatalf("the client has not followed the redirection: %v", err)
		}
		return err == nil
	})
}
