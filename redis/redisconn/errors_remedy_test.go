package redisconn_test

import (
	"strings"
	"testing"
	"time"

	"signet/internal/finding"
	"signet/redis/redisconn"
	"signet/testutil"
	"signet/testutil/redistest"
)

func TestSentinelMistakesNameTheSetting(t *testing.T) {
	t.Parallel()
	primary := redistest.StartProcess(t, "--requirepass", "secret")
	unprotected := startSentinel(t, primary.Port, 9, "").Addresses
	protected := startSentinel(t, primary.Port, 9, "requirepass secret\nuser limited on >secret +ping\n").Addresses
	stopped := "127.0.0.1:" + testutil.FreePort(t)
	const sentinelPassword, setMasterName = "redis.sentinel_password", "set redis.master_name"

	for name, c := range map[string]struct {
		config        redisconn.Config
		remedy, fault string
		blamesRedis   bool // the remedy names redis.password
		pings         bool
	}{
		"no sentinel_password": {
			config: redisconn.Config{Addresses: protected, MasterName: "main", Password: "secret"},
			remedy: sentinelPassword, fault: sentinelPassword,
		},
		"no sentinel_password, and a Sentinel is down": {
			config: redisconn.Config{Addresses: []string{stopped, protected[0]}, MasterName: "main"},
			remedy: sentinelPassword, fault: sentinelPassword,
		},
		"wrong sentinel_password": {
			config: redisconn.Config{Addresses: protected, MasterName: "main", SentinelPassword: "wrong"},
			remedy: sentinelPassword, fault: sentinelPassword,
		},
		"Sentinel user without permissions": {
			config: redisconn.Config{Addresses: protected, MasterName: "main", SentinelUsername: "limited", SentinelPassword: "secret"},
			remedy: "sentinel.conf", fault: "redis.sentinel_username",
		},
		"only sentinel_password": {
			config: redisconn.Config{Addresses: protected, MasterName: "main", SentinelPassword: "secret"},
			remedy: "users.acl", fault: "user name or password", blamesRedis: true,
		},
		"no master_name": {
			config: redisconn.Config{Addresses: unprotected},
			remedy: setMasterName, fault: "redis.master_name", pings: true,
		},
		"no master_name, and a shared password": {
			config: redisconn.Config{Addresses: protected, Password: "secret"},
			remedy: setMasterName, fault: "redis.master_name", pings: true,
		},
		"no master_name, and a user who cannot run INFO": {
			config: redisconn.Config{Addresses: protected, Username: "limited", Password: "secret"},
			remedy: setMasterName, fault: "redis.master_name", pings: true,
		},
		"no master_name, and a user that only Redis knows": {
			config: redisconn.Config{Addresses: protected, Username: "signet", Password: "secret"},
			remedy: setMasterName, fault: "user name or password", blamesRedis: true,
		},
		"cluster instead of master_name": {
			config: redisconn.Config{Addresses: unprotected, Cluster: true},
			remedy: setMasterName, fault: "redis.master_name",
		},
		"wrong master_name": {
			config: redisconn.Config{Addresses: unprotected, MasterName: "other"},
			remedy: setMasterName, fault: "redis.master_name",
		},
		"master_name without a Sentinel": {
			config: redisconn.Config{Addresses: []string{primary.Addr}, MasterName: "main"},
			remedy: "remove redis.master_name", fault: "is not a Sentinel",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.config.Timeout = time.Minute
			client := open(t, c.config)

			err := client.Get(t.Context(), "key").Err()
			if got := redisconn.DescribeFault(err); !strings.Contains(got, c.fault) {
				t.Errorf("got fault %q for %v, want %q", got, err, c.fault)
			}

			found := redisconn.CheckServer(t.Context(), client, defaultCheck)
			if len(found) != 1 || (found[0].Severity == finding.Warn) != c.pings {
				t.Fatalf("got %v, want one finding, with warning = %t", found, c.pings)
			}
			for _, got := range []string{redisconn.Remedy(err), found[0].Remedy} {
				if !strings.Contains(got, c.remedy) || strings.Contains(got, "redis.password") != c.blamesRedis {
					t.Errorf("got remedy %q for %v, want %q, with redis.password = %t", got, err, c.remedy, c.blamesRedis)
				}
			}
		})
	}
}
