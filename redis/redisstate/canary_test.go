package redisstate_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
	"signet/redis/redisstate"
	"signet/testutil"
)

func awaitFault(t *testing.T, client redis.UniversalClient, want string) {
	t.Helper()
	t.Cleanup(func() { _ = client.Close() })
	canary := redisstate.New(redisstate.StateConfig{Redis: client}).Canary(nil)
	go func() { _ = canary.Run(t.Context(), time.Hour, slog.New(slog.DiscardHandler)) }()
	testutil.PollUntil(t, time.Minute, "the canary fails", func() bool { return canary.Fault() != "" })
	if got := canary.Fault(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCanaryNamesErrorReply(t *testing.T) {
	t.Parallel()
	const readOnly = "READONLY You can't write against a read only replica."

	for reply, want := range map[string]string{
		"WRONGPASS invalid username-password pair":       "is rejecting Signet's user name or password",
		"NOPERM this user has no permissions":            "is denying access to Signet's ACL user",
		readOnly:                                         "is a read-only replica",
		"ERR Error running script: -" + readOnly:         "is a read-only replica", // before Redis 7
		"MISCONF Redis is unable to persist to disk":     "is rejecting writes because it cannot save its data",
		"LOADING Redis is loading the dataset":           "is still loading its data",
		"CLUSTERDOWN The cluster is down":                "reports that its cluster is down",
		"MOVED 1 127.0.0.1:1":                            "is a cluster node, but redis.cluster is not set",
		"ERR This instance has cluster support disabled": "is not a cluster, but redis.cluster is set",
		"ERR unknown command 'evalsha'":                  "lacks a command that Signet needs, and may be a Sentinel, which requires redis.master_name",
		"ERR scripts are disabled":                       "is rejecting Signet's test write",
	} {
		t.Run(reply, func(t *testing.T) {
			fake := miniredis.RunT(t)
			fake.Server().SetPreHook(func(peer *server.Peer, command string, _ ...string) bool {
				if command == "HELLO" {
					return false
				}
				peer.WriteError(reply)
				return true
			})

			awaitFault(t, redis.NewClient(&redis.Options{Addr: fake.Addr(), MaxRetries: -1}), want)
		})
	}
}

func TestCanaryNamesUnknownPrimary(t *testing.T) {
	t.Parallel()
	sentinel := miniredis.RunT(t)
	if err := sentinel.Server().Register("SENTINEL", func(peer *server.Peer, _ string, _ []string) { peer.WriteLen(-1) }); err != nil {
		t.Fatal(err)
	}
	client, err := redisconn.Open(redisconn.Config{Addresses: []string{sentinel.Addr()}, MasterName: "typo", Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	awaitFault(t, client, "has no primary with the name in redis.master_name")
}
