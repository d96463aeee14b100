package failover_test

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

// verify returns the status of /v1/verify for l's access token, or 0 after an error.
func (s *logoutSite) verify(t *testing.T, replica int, l login) (status int) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.Signet(replica).URL+"/v1/verify?audience=https://api.example.com", http.NoBody)
	if err != nil {
		t.Error(err)
		return 0
	}
	req.Header.Set("Authorization", "Bearer "+l.access)
	r, _ := s.Signet(replica).Send(req)
	return r.Status
}

// wantStatus checks the status of /v1/verify for each login.
func (s *logoutSite) wantStatus(t *testing.T, when string, replica, want int, logins []login) {
	t.Helper()
	for _, l := range logins {
		if got := s.verify(t, replica, l); got != want {
			t.Errorf("%s: the token of %s at replica %d: got status %d, want %d", when, l.user, replica, got, want)
		}
	}
}

// wantRefreshes checks whether each login's refresh token is accepted. It retries while Redis is
// unavailable, and keeps the successors.
func (s *logoutSite) wantRefreshes(t *testing.T, want bool, logins []login) {
	t.Helper()
	for i := range logins {
		l := &logins[i]
		var r harness.Response
		harness.Eventually(t, time.Minute, "a refresh token is accepted or rejected", func() bool {
			r = s.Signet(i%2).Refresh(t, s.portal, l.refresh)
			return r.Status != http.StatusServiceUnavailable
		})
		if want {
			l.refresh = r.Want(t, http.StatusOK).String(t, "refresh_token")
		} else if r.Status != http.StatusBadRequest {
			t.Errorf("refreshing the revoked session of %s: got status %d, want 400", l.user, r.Status)
		}
	}
}

// wantEnded checks the logins that were revoked in the order of revocationKinds.
func (s *logoutSite) wantEnded(t *testing.T, when string, logins []login) {
	t.Helper()
	s.wantActive(t, when, false, logins)
	var sessions []login
	for i, l := range logins {
		if revocationKinds[i%len(revocationKinds)] != "token" {
			sessions = append(sessions, l)
		}
	}
	s.wantRefreshes(t, false, sessions)
}

// A checkLoad continuously sends valid and revoked tokens to /v1/verify at both replicas.
type checkLoad struct {
	stop func()

	passed, failed atomic.Int64 // checks of valid tokens
	wrong          atomic.Int64 // a valid token was rejected, or a revoked one passed
}

func startChecks(t *testing.T, s *logoutSite, valid, revoked []login) *checkLoad {
	t.Helper()
	var stopped atomic.Bool
	var wg sync.WaitGroup
	l := &checkLoad{stop: func() { stopped.Store(true); wg.Wait() }}
	t.Cleanup(l.stop)

	const gateways = 16
	for gateway := range gateways {
		wg.Go(func() {
			tick := time.Tick(2 * requestInterval)
			for i := gateway; !stopped.Load(); i++ {
				switch s.verify(t, gateway%2, valid[i%len(valid)]) {
				case http.StatusNoContent:
					l.passed.Add(1)
				case http.StatusUnauthorized:
					l.wrong.Add(1)
				default:
					l.failed.Add(1)
				}
				if s.verify(t, gateway%2, revoked[i%len(revoked)]) == http.StatusNoContent {
					l.wrong.Add(1)
				}
				<-tick
			}
		})
	}
	return l
}

// await waits for n more checks of valid tokens.
func (l *checkLoad) await(t *testing.T, n int64) {
	t.Helper()
	done := func() int64 { return l.passed.Load() + l.failed.Load() + l.wrong.Load() }
	want := done() + n
	harness.Eventually(t, time.Minute, "tokens are checked", func() bool { return done() >= want })
}

// finish stops the load, and returns the share of the valid tokens that passed. No decision may have
// been wrong.
func (l *checkLoad) finish(t *testing.T) (passed float64) {
	t.Helper()
	l.stop()
	t.Logf("%d checks of valid tokens passed, and %d failed", l.passed.Load(), l.failed.Load())
	expect.Equal(t, "wrong decisions", l.wrong.Load(), 0)
	return float64(l.passed.Load()) / float64(l.passed.Load()+l.failed.Load())
}

// newDurableSite starts a site whose Redis keeps its data when it is killed. By default, Redis holds
// back writes for up to two seconds while a slow disk syncs, and a kill would lose them.
func newDurableSite(t *testing.T, raft bool) (*logoutSite, *node) {
	t.Helper()
	n := newNode(t, "redis", "--appendonly", "yes", "--appendfsync", "no")
	o := singleServer(n)
	o.Times, o.Raft = &longLivedTokens, raft
	return newLogoutSite(t, o), n
}

func TestLongChecksOutlastRedisOutage(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	s, n := newDurableSite(t, false)
	kinds := len(revocationKinds)
	valid, before, meanwhile := s.newLogins(t, kinds), s.newLogins(t, kinds), s.newLogins(t, kinds)
	s.revokeAll(t, before)

	checks := startChecks(t, s, append(slices.Clone(valid), login{access: s.Signet(0).ClientCredentials(t, s.Demo)}), before)
	checks.await(t, 30)
	n.child.Kill()
	for i, kind := range revocationKinds {
		expect.Equal(t, "status of a revocation by "+kind, s.revoke(t, i%2, kind, meanwhile[i]), http.StatusServiceUnavailable)
		s.wantStatus(t, "after a revocation by "+kind+" at the other replica", 1-i%2, http.StatusUnauthorized, meanwhile[i:i+1])
	}
	checks.await(t, 500)
	if passed := checks.finish(t); passed < 0.99 {
		t.Errorf("%.1f%% of the valid tokens passed without Redis, want at least 99%%", 100*passed)
	}
	s.Signet(0).Refresh(t, s.portal, valid[0].refresh).Want(t, http.StatusServiceUnavailable)

	s.Restart(t, s.Signet(1))
	s.wantStatus(t, "after a start without Redis", 1, http.StatusNoContent, valid)
	s.wantStatus(t, "after a start without Redis", 1, http.StatusUnauthorized, slices.Concat(before, meanwhile))

	s.VaultLink.Cut()
	s.wantStatus(t, "without Redis and Vault", 0, http.StatusServiceUnavailable, valid[:1])
	s.VaultLink.Restore()

	n.start(t)
	s.wantEnded(t, "after Redis has returned", slices.Concat(before, meanwhile))
	s.wantRefreshes(t, true, valid)
}

// A replica that cannot read the log still has Redis and its memory, until Redis changes.
func TestLongRevocationsHoldWithoutVault(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	n := newNode(t, "redis")
	servers, o := newStandalone(n), singleServer(n)
	o.Times = &longLivedTokens
	s := newLogoutSite(t, o)
	kinds := len(revocationKinds)
	valid, known, unknown := s.newLogins(t, kinds), s.newLogins(t, kinds), s.newLogins(t, kinds)
	servers.checkpoint(t, nil)
	backup := dumpKeys(t, n)
	s.revokeAll(t, known)

	link := harness.NewProxy(t, s.VaultLink.Addr)
	s.reconfigure(t, 1, s.VaultLink.Addr, link.Addr)
	s.Restart(t, s.Signet(1))
	s.wantActive(t, "with Vault", true, valid)
	link.Cut()

	restoreKeys(t, n, backup)
	s.wantStatus(t, "after Redis has silently lost the revocation", 1, http.StatusUnauthorized, known)
	for i, kind := range revocationKinds {
		harness.Eventually(t, time.Minute, "the revocation is confirmed", func() bool { return s.tryRevoke(t, 0, kind, unknown[i]) })
	}
	s.wantStatus(t, "after a revocation at the other replica", 1, http.StatusUnauthorized, unknown)
	s.wantStatus(t, "without Vault", 1, http.StatusNoContent, valid)

	servers.restore(t, n, 0)
	harness.Eventually(t, time.Minute, "the replica meets the restored Redis", func() bool {
		return s.Signet(1).Metric(t, "signet_redis_untrusted_servers", "") == 1
	})
	s.wantStatus(t, "after a restore of Redis", 1, http.StatusServiceUnavailable, unknown)

	link.Restore()
	s.wantEnded(t, "after Vault has returned", slices.Concat(known, unknown))
	s.wantRefreshes(t, true, valid)
}

const logHead = "signet-revocations/data/log/head"

// Once the log has lost its entries, Redis has their only copy, even of those that it had lost
// before. While it is down, a replica that started after the loss therefore passes their access
// tokens. Nothing else may be undone.
func TestLongRedisOutageAfterLogLoss(t *testing.T) {
	realtest.Long(t)
	harness.OnlyOn(t, harness.Process) // snapshots need integrated storage
	t.Parallel()
	s, n := newDurableSite(t, true)
	vaultInit := func(flags ...string) {
		harness.Command{VaultToken: s.Vault.RootToken}.Run(t, append([]string{"vault", "init", "--config", s.Config(1)}, flags...)...).Want(t, 0)
	}
	valid, snapshot := s.newLogins(t, 2), s.Vault.Snapshot(t)
	s.Vault.Must(t, http.MethodPut, roundPath, map[string]any{"policy": "# newer than the snapshot"})

	for _, c := range []struct {
		name string
		lose func()
	}{
		{"restored", func() {
			s.Vault.Restore(t, snapshot, func() bool {
				status, _ := s.Vault.Do(t, s.Vault.RootToken, http.MethodGet, roundPath, nil)
				return status == http.StatusNotFound
			})
		}},
		{"replaced", func() {
			s.Vault.Must(t, http.MethodPost, logHead, map[string]any{"data": map[string]string{"segment": "overwritten"}})
			vaultInit()
		}},
		{"moved", func() {
			for replica := range 2 {
				s.reconfigure(t, replica, "vault:\n", "vault:\n  revocation_log: "+strings.Replace(logHead, "log/head", "moved", 1)+"\n")
			}
			vaultInit("--narrow-policies")
		}},
	} {
		when := "after the log was " + c.name
		earlier, later := s.newLogins(t, len(revocationKinds)), s.newLogins(t, 1)
		backup := dumpKeys(t, n)
		s.revokeAll(t, earlier)
		restoreKeys(t, n, backup)
		s.Restart(t, s.Signet(0)) // the first step of a move
		harness.Eventually(t, time.Minute, "the replica has copied the log into Redis", func() bool { return s.copied(t, 0) })

		c.lose()
		s.Restart(t, s.Signet(1))
		s.wantStatus(t, when, 1, http.StatusUnauthorized, earlier)
		harness.Eventually(t, time.Minute, "a revocation is confirmed", func() bool { return s.tryRevoke(t, 1, "session", later[0]) })

		n.child.Kill()
		when += ", without Redis"
		s.wantStatus(t, when, 1, http.StatusNoContent, valid)
		s.wantStatus(t, when, 1, http.StatusUnauthorized, later)
		s.Signet(1).Refresh(t, s.portal, earlier[0].refresh).Want(t, http.StatusServiceUnavailable)
		for _, l := range earlier {
			if s.verify(t, 0, l) == http.StatusNoContent {
				t.Errorf("%s: the replica that kept running passes the token of %s", when, l.user)
			}
		}

		n.start(t)
		s.Restart(t, s.Signet(0))
		s.wantEnded(t, "after the log was "+c.name+" and Redis has returned", slices.Concat(earlier, later))
		s.wantRefreshes(t, true, valid)
	}
}
