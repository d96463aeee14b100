package deployredis_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/redisstate"
	"signet/testutil/polltest"
	"signet/testutil/redistest"
)

const masterName = "mymaster" // the name of the primary in sentinel.conf

// sentinelSetup is two Redis servers and three Sentinels, which run with the files in this
// directory over TLS with client certificates.
type sentinelSetup struct {
	servers   []*redisServer // the first primary, and its replica
	sentinels []*redisServer
	config    redisstate.Config // of Signet
}

// redisServer is a Redis server or a Sentinel.
type redisServer struct {
	*redistest.Process

	admin *redis.Client // a client of the user admin, who may do everything on the server
}

// startSentinels starts the servers, and returns when the Sentinels know all of them.
func startSentinels(t *testing.T) *sentinelSetup {
	t.Helper()
	install := newInstallation(t)
	start := func(config string, args ...string) *redisServer {
		process := redistest.StartConfigured(t, config, args...)
		admin := install.openAdmin(t, process.Addr)
		t.Cleanup(func() { _ = admin.Close() })
		return &redisServer{Process: process, admin: admin}
	}
	primary := start(install.config(t, "redis.conf"))
	replica := start(install.config(t, "redis.conf"), "--replicaof", "127.0.0.1 "+primary.Port)
	s := &sentinelSetup{servers: []*redisServer{primary, replica}}

	sentinelConfig := strings.ReplaceAll(install.config(t, "sentinel.conf"), "192.0.2.1 6379", "127.0.0.1 "+primary.Port)
	var addresses []string
	for range 3 {
		sentinel := start(sentinelConfig, "--sentinel")
		s.sentinels = append(s.sentinels, sentinel)
		addresses = append(addresses, sentinel.Addr)
	}
	s.config = install.signetConfig(addresses...)
	s.config.MasterName = masterName
	s.config.SentinelUsername = "signet-sentinel"
	s.config.SentinelPassword = password
	s.waitUntilReady(t)
	return s
}

// waitUntilReady waits until the Sentinels know each other and the replica.
func (s *sentinelSetup) waitUntilReady(t *testing.T) {
	t.Helper()
	polltest.Until(t, time.Minute, "the sentinels know each other and the replica", func() bool {
		return len(redisstate.CheckSentinels(t.Context(), s.config)) == 0 && s.allReport(t, "num-slaves", "1")
	})
}

// allReport reports whether all Sentinels answer SENTINEL MASTER with a certain value in a field.
func (s *sentinelSetup) allReport(t *testing.T, field, value string) bool {
	t.Helper()
	for _, sentinel := range s.sentinels {
		answer, err := sentinel.admin.Do(t.Context(), "SENTINEL", "MASTER", masterName).Result()
		if err != nil {
			return false
		}
		fields, ok := answer.(map[any]any)
		if !ok || fields[field] != value {
			return false
		}
	}
	return true
}

// promote has the Sentinels make a replica the primary, and waits until the old primary is a
// replica of the new one.
func promote(t *testing.T, s *sentinelSetup, replica *redisServer) {
	t.Helper()
	polltest.Until(t, time.Minute, "a failover begins", func() bool {
		return s.sentinels[0].admin.Do(t.Context(), "SENTINEL", "FAILOVER", masterName).Err() == nil
	})
	polltest.Until(t, time.Minute, "every sentinel knows the new primary", func() bool {
		return s.allReport(t, "port", replica.Port)
	})
	for _, other := range s.servers {
		if other == replica {
			continue
		}
		polltest.Until(t, time.Minute, "the old primary follows the new one", func() bool {
			return strings.Contains(other.admin.Info(t.Context(), "replication").Val(), "master_link_status:up")
		})
	}
}

// TestSentinel starts a primary, a replica and three Sentinels. The user signet must be allowed
// everything that Signet does, before and after a failover, and Signet's user on the Sentinels must
// have no unnecessary right. Signet's client must serve many callers at once, and survive closed
// connections.
func TestSentinel(t *testing.T) {
	t.Parallel()
	s := startSentinels(t)
	primary, replica := s.servers[0], s.servers[1]
	client := redistest.Open(t, s.config)
	wantAllAllowed(t, func() ([]string, error) {
		resetRefusals(t, primary.admin)
		err := doEverything(t.Context(), client, 1)
		return refusals(t, primary.admin, "signet"), err
	})
	testManyCallersAtOnce(t, s.config)
	testClosedConnections(t, redistest.Open(t, s.config), primary.admin)
	testRulesOnSentinels(t, s)
	testRevocationWithoutReplicas(t, redistest.Open(t, s.config), replica.Process)
	testFailover(t, s, client, replica)
}

// testManyCallersAtOnce has 40 callers use a new client at the same time. The client has no
// connections yet, and each new connection first asks a Sentinel for the primary.
//
// On a slow machine some callers may get no connection within 300 ms. The client must finish these
// connections all the same, for later calls. So the callers try again, up to 20 times, until all of
// them are answered in the same round. If the client closed a connection whenever its caller's time
// is up, some callers would fail in every round.
func testManyCallersAtOnce(t *testing.T, c redisstate.Config) {
	t.Helper()
	const callers, maxRounds = 40, 20
	client := redistest.Open(t, c)
	for round := 1; round <= maxRounds; round++ {
		var failed atomic.Int32
		var done sync.WaitGroup
		for range callers {
			done.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
				defer cancel()
				if client.Ping(ctx).Err() != nil {
					failed.Add(1)
				}
			})
		}
		done.Wait()
		t.Logf("round %d: %d of %d callers were not answered", round, failed.Load(), callers)
		if failed.Load() == 0 {
			return
		}
	}
	t.Errorf("in none of %d rounds every caller was answered", maxRounds)
}

// testClosedConnections has the server close all connections in the client's pool, as it does after
// a restart or ACL LOAD. No later call must fail because of that. The connections use TLS, and go-redis
// by itself does not notice when such a connection has been closed.
func testClosedConnections(t *testing.T, client redis.UniversalClient, server *redis.Client) {
	t.Helper()
	const conns = 12
	single, ok := client.(*redis.Client)
	if !ok {
		t.Fatalf("the client is a %T", client)
	}
	polltest.Until(t, time.Minute, "the pool has all connections", func() bool {
		openConnections(t, single, conns)
		return single.PoolStats().IdleConns >= conns
	})
	if err := server.ClientKillByFilter(t.Context(), "TYPE", "normal", "SKIPME", "yes").Err(); err != nil {
		t.Fatal(err)
	}
	for i := range conns {
		if err := client.Ping(t.Context()).Err(); err != nil {
			t.Errorf("call %d after the server closed the connections: %v", i, err)
		}
	}
}

// openConnections uses n connections of a client at the same time, and then returns them to the
// client's pool. It stops at the first error.
func openConnections(t *testing.T, client *redis.Client, n int) {
	t.Helper()
	for range n {
		conn := client.Conn()
		defer func() { _ = conn.Close() }()
		if conn.Ping(t.Context()).Err() != nil {
			return
		}
	}
}

// testRulesOnSentinels checks that Signet's user on the Sentinels has no unnecessary rule. Without
// any one of its rules something must be refused.
func testRulesOnSentinels(t *testing.T, s *sentinelSetup) {
	t.Helper()
	user := s.config.SentinelUsername
	rules := rulesOf(t, filledIn(t, "sentinel.conf"), user)
	for _, rule := range grantsIn(rules) {
		for _, sentinel := range s.sentinels {
			setRules(t, sentinel.admin, user, without(rules, rule))
		}
		client := redistest.Open(t, s.config)
		// Ping and CheckSentinels log in to the Sentinels as the user. Only the refusals matter, not the
		// results.
		polltest.Until(t, time.Minute, "without "+rule+" something is refused", func() bool {
			_ = client.Ping(t.Context())
			redisstate.CheckSentinels(t.Context(), s.config)
			return slices.ContainsFunc(s.sentinels, func(sentinel *redisServer) bool { return len(refusals(t, sentinel.admin, user)) > 0 })
		})
		for _, sentinel := range s.sentinels {
			setRules(t, sentinel.admin, user, rules)
			resetACLLog(t, sentinel.admin)
		}
	}
}

// testFailover has the Sentinels promote the replica. Signet must find the new primary, and no
// server may refuse anything to any user meanwhile.
func testFailover(t *testing.T, s *sentinelSetup, client redis.UniversalClient, replica *redisServer) {
	t.Helper()
	all := slices.Concat(s.sentinels, s.servers)
	for _, server := range all {
		resetACLLog(t, server.admin)
	}
	promote(t, s, replica)
	polltest.Until(t, time.Minute, "sessions can be used", func() bool { return useSessions(t.Context(), client, 1) == nil })
	for _, server := range all {
		for _, user := range []string{"signet", "signet-sentinel", "sentinel", "peer", "replica", "default"} {
			if refused := refusals(t, server.admin, user); len(refused) > 0 {
				t.Errorf("%s refused to %s: %v", server.Addr, user, refused)
			}
		}
	}
}
