package redis_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"signet/integration/harness"
	"signet/redisconn"
	"signet/testutil"
	"signet/testutil/redistest"
)

func TestCheckWithSentinel(t *testing.T) {
	t.Parallel()
	s := startSentinels(t, currentFiles)
	config := testCheck(t, s.config, s.servers[0])
	s.sentinels[0].do(t, "ACL", "SETUSER", "signet-sentinel", "-sentinel|ckquorum")
	harness.Command{}.AwaitCheck(t, "redis", "not_checked", "--config", config)
	s.sentinels[0].Kill(t)
	harness.Command{}.AwaitCheck(t, "redis", "to_do", "--config", config)
}

func TestCheckWithCluster(t *testing.T) {
	t.Parallel()
	config, primaries := startPrimaries(t, currentFiles)
	testCheck(t, config, primaries[2])
}

// startPrimaries starts a cluster of three primaries with the users.acl in dir.
func startPrimaries(t *testing.T, dir string) (config redisconn.Config, primaries []*redisServer) {
	t.Helper()
	install := newInstallation(t, dir)
	c := redistest.StartCluster(t, redistest.ClusterConfig{
		Masters: 3, Config: install.config(t, currentFiles+"/redis.conf"),
		Admin: func(addr string) *redis.Client { return install.openAdmin(t, addr) },
	})
	for _, node := range c.Masters {
		primaries = append(primaries, &redisServer{Process: node.Process, admin: node.Admin})
	}
	config = install.signetConfig(c.Masters[0].Addr)
	config.Cluster = true
	return config, primaries
}

// stackOptions describes a replica with a keeper that connects to Redis as c does.
func stackOptions(t *testing.T, c redisconn.Config) *harness.Options {
	t.Helper()
	passwordFile := testutil.TempFile(t, "password", password)
	settings := fmt.Sprintf("timeout: 1s, username: signet, password: {file: %q}, tls: {ca_cert: %q, cert: %q, key: %q}", passwordFile, c.TLS.CACert, c.TLS.Cert, c.TLS.Key)
	if c.MasterName != "" {
		settings += fmt.Sprintf(", sentinel_username: %s, sentinel_password: {file: %q}", c.SentinelUsername, passwordFile)
	}
	return &harness.Options{
		Keeper:       true,
		RedisServers: &harness.RedisServers{Addresses: c.Addresses, MasterName: c.MasterName, Cluster: c.Cluster},
		EditConfig:   func(config string) string { return strings.Replace(config, "insecure: true}", settings+"}", 1) },
	}
}

// testCheck runs `signet check` with the example ACL, which like a managed service denies
// CONFIG. It breaks settings of primary, applies the printed remedies, and returns the path
// of the replica's configuration.
func testCheck(t *testing.T, c redisconn.Config, primary *redisServer) string {
	t.Helper()
	stack := harness.New(t, stackOptions(t, c))
	type results = map[string]string

	await := func(want results) (int, string) {
		t.Helper()
		return harness.Command{}.AwaitResults(t, want, "--config", stack.Config(0), "--accept", "config,tls,token-limits")
	}
	if code, _ := await(results{"ok": "replica backend-tls redis redis-memory persistence keeper"}); code != 0 {
		t.Errorf("got exit code %d, want 0", code)
	}

	for _, fault := range []struct{ item, otherItem, setting, value string }{
		{"redis", "persistence", "maxmemory-policy", "volatile-lru"},
		{"persistence", "redis", "appendonly", "no"},
	} {
		primary.do(t, "CONFIG", "SET", fault.setting, fault.value)
		_, details := await(results{"to_do": fault.item, "ok": fault.otherItem})

		remedy := regexp.MustCompile("`CONFIG SET (\\S+) (\\w+)`").FindStringSubmatch(details)
		if remedy == nil {
			t.Fatalf("no remedy in %q", details)
		}

		primary.do(t, "CONFIG", "SET", remedy[1], remedy[2])
		await(results{"ok": fault.item})
	}

	primary.do(t, "CONFIG", "SET", "maxmemory", 0)
	await(results{"not_checked": "redis-memory"})
	primary.do(t, "CONFIG", "SET", "maxmemory", "1gb")
	primary.do(t, "ACL", "SETUSER", "signet", "-info")
	await(results{"ok": "replica", "not_checked": "redis redis-memory persistence"})
	primary.do(t, "ACL", "SETUSER", "signet", "+info")
	return stack.Config(0)
}
