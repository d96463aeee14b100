package redis_test

import (
	"strings"
	"testing"
	"time"

	"signet/refresh"
	"signet/testutil"
	"signet/testutil/redistest"
)

// TestFailoverUnderReleasedACLs checks that Signet leaves the old primary while that server
// still accepts writes, and that logins and logouts from before and after the failover
// survive.
func TestFailoverUnderReleasedACLs(t *testing.T) {
	t.Parallel()
	for name, failOver := range map[string]func(*testing.T, *sentinelSetup){
		"planned":   func(t *testing.T, s *sentinelSetup) { forceFailover(t, s, s.servers[1]) },
		"unplanned": failOverByHanging,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSentinels(t, releasedFiles)
			old, next := s.servers[0], s.servers[1]
			client := redistest.Open(t, s.config)
			store := newStore(client)
			type user struct {
				token   string
				session refresh.Session
			}
			login := func() user {
				token, session := mustLogin(t, store)
				return user{token, session}
			}
			logout := func(u user) {
				testutil.PollUntil(t, time.Minute, "the logout is confirmed", func() bool {
					_, err := store.Revoke(t.Context(), u.session.SID, refresh.Owner{})
					return err == nil
				})
			}
			loggedInBefore, loggedOutBefore, loggedOutAfter := login(), login(), login()
			logout(loggedOutBefore)
			old.do(t, "SET", "marker", "1") // replication is ordered, so this follows the writes above
			testutil.PollUntil(t, time.Minute, "the replica has the marker", func() bool { return next.admin.Exists(t.Context(), "marker").Val() == 1 })
			s.waitForSubscriber(t)

			// Sentinel would soon demote the old primary and disconnect its clients, which
			// moves even a client that has missed the failover. Prevent that for now.
			old.do(t, "ACL", "SETUSER", "sentinel", "-slaveof", "-replicaof", "-client|kill")
			failOver(t, s)
			testutil.PollUntil(t, time.Minute, "Signet uses the new primary", func() bool {
				return strings.Contains(client.Info(t.Context(), "server").Val(), "tcp_port:"+next.Port)
			})
			loggedInAfter := login()
			logout(loggedOutAfter)
			old.do(t, "SET", "still-writable", "1")
			old.do(t, "REPLICAOF", "127.0.0.1", next.Port)
			old.waitUntilReplicating(t)

			for name, c := range map[string]struct {
				user       user
				wantActive bool
			}{
				"login before the failover":  {loggedInBefore, true},
				"logout before the failover": {loggedOutBefore, false},
				"login after the failover":   {loggedInAfter, true},
				"logout after the failover":  {loggedOutAfter, false},
			} {
				if active := isActive(t, store, c.user.token); active != c.wantActive {
					t.Errorf("%s: session is active: %t, want %t", name, active, c.wantActive)
				}
			}
			s.requireNoDenials(t, "signet", "signet-sentinel")
		})
	}
}

// failOverByHanging suspends the primary until the Sentinels have replaced it.
func failOverByHanging(t *testing.T, s *sentinelSetup) {
	t.Helper()
	// Let only the first Sentinel detect the failure, because a split vote would delay the
	// failover. That Sentinel still needs the votes of the others.
	for _, sentinel := range s.sentinels[1:] {
		sentinel.do(t, "SENTINEL", "SET", masterName, "down-after-milliseconds", 600_000)
	}
	s.servers[0].Suspend(t)
	s.sentinels[0].do(t, "SENTINEL", "SET", masterName, "quorum", 1, "down-after-milliseconds", 2000, "failover-timeout", 5000)
	testutil.PollUntil(t, time.Minute, "every Sentinel reports the new primary", func() bool {
		return s.allSentinelsReport(t, "port", s.servers[1].Port)
	})
	s.sentinels[0].do(t, "SENTINEL", "SET", masterName, "down-after-milliseconds", 600_000)
	s.servers[0].Resume(t)
}
