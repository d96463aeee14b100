package redis_test

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
	"signet/testutil"
	"signet/testutil/redistest"
)

const masterName = "mymaster" // as in sentinel.conf

// A sentinelSetup consists of two Redis servers and three Sentinels, which use the
// example configuration files and mutual TLS.
type sentinelSetup struct {
	servers   []*redisServer // the initial primary, then its replica
	sentinels []*redisServer
	config    redisconn.Config // Signet's client configuration
}

// A redisServer is a Redis server or a Sentinel.
type redisServer struct {
	*redistest.Process

	admin *redis.Client // authenticated as the unrestricted admin user
}

// do runs a command that must succeed.
func (s *redisServer) do(t *testing.T, args ...any) {
	t.Helper()
	if err := s.admin.Do(t.Context(), args...).Err(); err != nil {
		t.Fatalf("%v: %v", args, err)
	}
}

func (s *redisServer) waitUntilReplicating(t *testing.T) {
	t.Helper()
	testutil.PollUntil(t, time.Minute, s.Addr+" follows the primary", func() bool {
		return strings.Contains(s.admin.Info(t.Context(), "replication").Val(), "master_link_status:up")
	})
}

// startSentinels starts the servers with the users.acl and sentinel.conf in dir, and waits
// until the Sentinels have discovered them.
func startSentinels(t *testing.T, dir string) *sentinelSetup {
	t.Helper()
	install := newInstallation(t, dir)
	start := func(config string, args ...string) *redisServer {
		process := redistest.StartConfigured(t, config, args...)
		admin := install.openAdmin(t, process.Addr)
		t.Cleanup(func() { _ = admin.Close() })
		return &redisServer{Process: process, admin: admin}
	}
	primary := start(install.config(t, currentFiles+"/redis.conf"))
	replica := start(install.config(t, currentFiles+"/redis.conf"), "--replicaof", "127.0.0.1 "+primary.Port)
	s := &sentinelSetup{servers: []*redisServer{primary, replica}}

	sentinelConfig := strings.ReplaceAll(install.config(t, filepath.Join(dir, "sentinel.conf")), "192.0.2.1 6379", "127.0.0.1 "+primary.Port)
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

func (s *sentinelSetup) waitUntilReady(t *testing.T) {
	t.Helper()
	// By default, Sentinel takes up to 18 seconds to demote an old primary. It waits for
	// four publish periods, which must exceed the time that a failover takes to reach the
	// other Sentinels.
	for _, sentinel := range s.sentinels {
		sentinel.do(t, "SENTINEL", "DEBUG", "INFO-PERIOD", 1000, "PUBLISH-PERIOD", 750)
	}
	testutil.PollUntil(t, time.Minute, "the Sentinels discover each other and the replica", func() bool {
		return len(redisconn.CheckSentinels(t.Context(), s.config)) == 0 && s.allSentinelsReport(t, "num-slaves", "1")
	})
}

// allSentinelsReport reports whether field has the given value in every Sentinel's reply to SENTINEL
// MASTER.
func (s *sentinelSetup) allSentinelsReport(t *testing.T, field, value string) bool {
	t.Helper()
	for _, sentinel := range s.sentinels {
		reply, err := sentinel.admin.Do(t.Context(), "SENTINEL", "MASTER", masterName).Result()
		if err != nil {
			return false
		}
		fields, ok := reply.(map[any]any)
		if !ok || fields[field] != value {
			return false
		}
	}
	return true
}

// waitForSubscriber waits until a Sentinel has accepted Signet's subscription.
func (s *sentinelSetup) waitForSubscriber(t *testing.T) {
	t.Helper()
	testutil.PollUntil(t, time.Minute, "Signet subscribes to a Sentinel", func() bool {
		s.requireNoDenials(t, "signet-sentinel")
		return slices.ContainsFunc(s.sentinels, func(sentinel *redisServer) bool {
			list, _ := sentinel.admin.Do(t.Context(), "CLIENT", "LIST", "TYPE", "pubsub").Text()
			return strings.Contains(list, " user=signet-sentinel ")
		})
	})
}

// requireNoDenials fails the test if any server has logged an ACL denial for one of the users.
func (s *sentinelSetup) requireNoDenials(t *testing.T, users ...string) {
	t.Helper()
	for _, server := range slices.Concat(s.sentinels, s.servers) {
		for _, user := range users {
			if denied := readDenials(t, server.admin, user); len(denied) > 0 {
				t.Fatalf("server %s logged ACL denials for user %s: %v", server.Addr, user, denied)
			}
		}
	}
}

// allUsers lists the users of the servers and the Sentinels, except for admin.
var allUsers = []string{"signet", "signet-sentinel", "sentinel", "peer", "replica", "default"}

// forceFailover runs SENTINEL FAILOVER and waits until every Sentinel names replica as the
// primary.
func forceFailover(t *testing.T, s *sentinelSetup, replica *redisServer) {
	t.Helper()
	leader := s.sentinels[0].admin
	testutil.PollUntil(t, time.Minute, "every Sentinel reports the new primary", func() bool {
		// Sentinel rejects or abandons a failover if the replica is slow to respond, so
		// start one whenever none is in progress.
		reply, _ := leader.Do(t.Context(), "SENTINEL", "MASTER", masterName).Val().(map[any]any)
		if reply["flags"] == "master" && reply["port"] != replica.Port {
			_ = leader.Do(t.Context(), "SENTINEL", "FAILOVER", masterName)
		}
		return s.allSentinelsReport(t, "port", replica.Port)
	})
}

// promote fails over to replica and waits until the old primary replicates from it.
func promote(t *testing.T, s *sentinelSetup, replica *redisServer) {
	t.Helper()
	forceFailover(t, s, replica)
	for _, other := range s.servers {
		if other != replica {
			other.waitUntilReplicating(t)
		}
	}
}

// TestSentinel checks that the ACL rules of the Redis user "signet" are sufficient before
// and after a failover, and that Signet's Sentinel user has no unnecessary permissions. It
// also tests concurrent callers and recovery from closed connections.
func TestSentinel(t *testing.T) {
	t.Parallel()
	s := startSentinels(t, currentFiles)
	s.requireNoDenials(t, allUsers...) // some commands are sent only on connecting
	primary, replica := s.servers[0], s.servers[1]
	client := redistest.Open(t, s.config)
	requireNoDenials(t, func() ([]string, error) {
		resetDenials(t, primary.admin)
		fresh := redistest.Open(t, s.config)
		defer func() { _ = fresh.Close() }()
		err := runAllOperations(t.Context(), fresh)
		return readDenials(t, primary.admin, "signet"), err
	})
	mustLogin(t, newStore(client))
	s.waitForSubscriber(t)
	testConcurrentCallers(t, s.config)
	testClosedConnections(t, redistest.Open(t, s.config), primary.admin)
	testSentinelACL(t, s)
	testFailover(t, s, client, replica)
}

// testConcurrentCallers uses a new client from 40 goroutines at once, so that every
// connection must first ask a Sentinel for the primary's address.
//
// The first callers give up while they are connecting, as they would on a slow machine. That
// must not keep any later caller from succeeding.
func testConcurrentCallers(t *testing.T, c redisconn.Config) {
	t.Helper()
	client := redistest.Open(t, c)
	defer func() { _ = client.Close() }()
	round := func(timeout time.Duration) error {
		errs := make([]error, 40)
		var callers sync.WaitGroup
		for i := range errs {
			callers.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				errs[i] = client.Ping(ctx).Err()
			})
		}
		callers.Wait()
		return errors.Join(errs...)
	}
	_ = round(time.Millisecond)
	if err := round(time.Minute); err != nil {
		t.Error(err)
	}
}

// testClosedConnections checks that calls succeed after the server has closed all pooled
// connections, as it does on a restart or ACL LOAD. The go-redis library does not detect
// closed TLS connections by itself.
func testClosedConnections(t *testing.T, client redis.UniversalClient, server *redis.Client) {
	t.Helper()
	const conns = 12
	single, ok := client.(*redis.Client)
	if !ok {
		t.Fatalf("unexpected client type %T", client)
	}
	testutil.PollUntil(t, time.Minute, "the pool is full", func() bool {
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

// openConnections holds n connections open at the same time and then returns them to the
// pool. It stops at the first error.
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

// testSentinelACL checks that removing any one ACL rule from Signet's Sentinel user causes
// a denial of what that rule grants.
func testSentinelACL(t *testing.T, s *sentinelSetup) {
	t.Helper()
	user := s.config.SentinelUsername
	s.requireNoDenials(t, user)
	rules := userRules(t, readWithPasswords(t, currentFiles+"/sentinel.conf"), user)

	for _, rule := range filterGrants(rules) {
		for _, sentinel := range s.sentinels {
			setRules(t, sentinel.admin, user, withoutRule(rules, rule))
		}
		client := redistest.Open(t, s.config)

		// Ping and CheckSentinels both authenticate to the Sentinels. Their results are
		// ignored, because only the ACL denials matter.
		testutil.PollUntil(t, time.Minute, "removing "+rule+" causes a denial", func() bool {
			_ = client.Ping(t.Context())
			redisconn.CheckSentinels(t.Context(), s.config)
			return slices.ContainsFunc(s.sentinels, func(sentinel *redisServer) bool { return deniesRule(readDenials(t, sentinel.admin, user), rule) })
		})
		_ = client.Close()
		for _, sentinel := range s.sentinels {
			setRules(t, sentinel.admin, user, rules)
			resetACLLog(t, sentinel.admin)
		}
	}
}

// testFailover checks that Signet finds the new primary, and that the failover causes no
// ACL denials for any user.
func testFailover(t *testing.T, s *sentinelSetup, client redis.UniversalClient, replica *redisServer) {
	t.Helper()
	promote(t, s, replica)
	testutil.PollUntil(t, time.Minute, "sessions can be used", func() bool { return runSessionOperations(t.Context(), client) == nil })
	s.requireNoDenials(t, allUsers...)
}
