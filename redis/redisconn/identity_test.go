package redisconn_test

import (
	"net"
	"strings"
	"testing"
	"time"

	"signet/redis/redisconn"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/redistest"
)

func TestIdentityChangesOnlyIfDataMayHave(t *testing.T) {
	t.Parallel()
	first, second := redistest.Start(t, "--repl-diskless-sync-delay", "0"), redistest.Start(t)
	identity := func(address string) string {
		t.Helper()
		info, err := redisconn.ReadServerInfo(t.Context(), redistest.Open(t, redisconn.Config{Addresses: []string{address}, Timeout: time.Minute}))
		if err != nil {
			t.Fatal(err)
		}
		return info.Identity
	}
	admin := redistest.Open(t, redisconn.Config{Addresses: []string{second}, Timeout: time.Minute})
	replicate := func(host, port string) {
		t.Helper()
		if err := admin.Do(t.Context(), "REPLICAOF", host, port).Err(); err != nil {
			t.Fatal(err)
		}
	}
	firstBefore, secondBefore := identity(first), identity(second)

	host, port, _ := net.SplitHostPort(first)
	replicate(host, port)
	testutil.PollUntil(t, time.Minute, "the replica has the data", func() bool {
		return strings.Contains(admin.Info(t.Context(), "replication").Val(), "master_link_status:up")
	})
	replicate("no", "one")

	expect.Equal(t, "identity after a replica has connected", identity(first), firstBefore)
	expect.Equal(t, "the same identity after a promotion", identity(second) == secondBefore, false)
}
