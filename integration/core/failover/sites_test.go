package failover_test

import (
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil/realtest"
)

// A balancer acts as a load balancer that moves on to the next Signet replica when a
// request fails.
type balancer struct {
	client   harness.Client
	replicas []*harness.Signet
}

// post tries each replica in turn and returns the first non-5xx response, or nil if all fail.
func (b *balancer) post(path string, form url.Values) *harness.Response {
	for _, replica := range b.replicas {
		if r, err := replica.TryPost(path, b.client, form); err == nil && r.Status < http.StatusInternalServerError {
			return &r
		}
	}
	return nil
}

// A sessionLoad is a set of callers that alternate between a client_credentials request and a
// session refresh.
type sessionLoad struct {
	balancer *balancer
	stopped  atomic.Bool
	wg       sync.WaitGroup

	issued, failed atomic.Int64 // client_credentials requests
	refreshed      atomic.Int64
	lostSessions   atomic.Int64

	mu          sync.Mutex
	longestWait time.Duration // longest gap between two refreshes of a session
}

// run sends one caller's requests until the load is stopped. refreshToken is the first
// refresh token of the caller's session.
func (l *sessionLoad) run(refreshToken string) {
	tick := time.NewTicker(requestInterval)
	defer tick.Stop()
	lastRefresh := time.Now()

	for ; !l.stopped.Load(); <-tick.C {
		if r := l.balancer.post("/oauth2/token", url.Values{"grant_type": {"client_credentials"}}); r != nil && r.Status == http.StatusOK {
			l.issued.Add(1)
		} else {
			l.failed.Add(1)
		}
		r := l.balancer.post("/oauth2/token", url.Values{"grant_type": {"refresh_token"}, "refresh_token": {refreshToken}})
		if r == nil {
			continue // retry with the same token
		}
		if r.Status != http.StatusOK {
			l.lostSessions.Add(1)
			return
		}
		refreshToken, _ = r.JSON["refresh_token"].(string)
		l.refreshed.Add(1)
		l.mu.Lock()
		l.longestWait = max(l.longestWait, time.Since(lastRefresh))
		l.mu.Unlock()
		lastRefresh = time.Now()
	}
}

// waitRefreshes waits until another 200 refreshes have succeeded or a session is lost.
func (l *sessionLoad) waitRefreshes(t *testing.T) {
	t.Helper()
	before := l.refreshed.Load()
	harness.Eventually(t, 60*time.Second, "sessions are refreshed", func() bool {
		return l.refreshed.Load() >= before+200 || l.lostSessions.Load() > 0
	})
}

// TestLongSites kills one site's Redis and Signet under load and promotes the other site's Redis
// (see docs/deploy/multi-site.md). Every token request must succeed, no session may be lost, and a
// revocation must hold even though the other Redis never received it.
func TestLongSites(t *testing.T) {
	realtest.Long(t)
	redisBerlin := newNode(t, "redis-berlin")
	redisParis := newNode(t, "redis-paris", "--replicaof", "127.0.0.1", redisBerlin.port)
	harness.Eventually(t, 30*time.Second, "Paris is in sync with Berlin", func() bool { return redisParis.replicates(t, redisBerlin) })
	// The stack rereads servers whenever it starts a replica, so Paris gets its own address.
	servers := &harness.RedisServers{Addresses: []string{redisBerlin.addr()}}
	stack := harness.New(t, &harness.Options{RedisServers: servers})
	berlin := stack.Signet(0)
	servers.Addresses[0] = redisParis.addr()
	paris := stack.StartSignet(t)
	paris.WaitReady(t)

	// Create a session to revoke, and one for each caller.
	revokedAccess, revokedRefresh := berlin.StartSession(t, stack.Demo, "user:revoked")
	refreshTokens := make([]string, numCallers)
	for i := range refreshTokens {
		_, refreshTokens[i] = berlin.StartSession(t, stack.Demo, "user:"+strconv.Itoa(i))
	}

	// Paris cannot confirm the logout of a session that has not reached it.
	cutReplication(t, redisBerlin, []*node{redisParis})
	_, unreplicated := berlin.StartSession(t, stack.Demo, "user:unreplicated")
	paris.Post(t, "/oauth2/revoke", stack.Demo, url.Values{"token": {unreplicated}}).Want(t, http.StatusServiceUnavailable)
	must(t, redisParis.client.ConfigSet(t.Context(), "masterauth", ""))
	redisBerlin.confirmWrite(t, "marker", 1)

	// Berlin fails under load, and traffic moves to Paris.
	l := &sessionLoad{balancer: &balancer{client: stack.Demo, replicas: []*harness.Signet{berlin, paris}}}
	for _, token := range refreshTokens {
		l.wg.Go(func() { l.run(token) })
	}
	l.waitRefreshes(t)
	cutReplication(t, redisBerlin, []*node{redisParis})
	berlin.Post(t, "/oauth2/revoke", stack.Demo, url.Values{"token": {revokedRefresh}}).Want(t, http.StatusOK)
	redisBerlin.child.Kill()
	berlin.Kill()
	must(t, redisParis.client.Do(t.Context(), "REPLICAOF", "NO", "ONE"))
	l.waitRefreshes(t)
	l.stopped.Store(true)
	l.wg.Wait()

	t.Logf("%d service tokens issued, %d failed at both sites; %d refreshes, %d of %d sessions lost, longest wait %v",
		l.issued.Load(), l.failed.Load(), l.refreshed.Load(), l.lostSessions.Load(), numCallers, l.longestWait.Round(time.Millisecond))
	if l.failed.Load() > 0 {
		t.Errorf("%d client_credentials requests failed", l.failed.Load())
	}
	if l.lostSessions.Load() > 0 {
		t.Errorf("%d sessions were lost", l.lostSessions.Load())
	}
	if r := paris.Refresh(t, stack.Demo, revokedRefresh); r.Status != http.StatusBadRequest {
		t.Errorf("refreshing a session revoked at the failed site: got status %d, want 400", r.Status)
	}
	if paris.Active(t, stack.Demo, revokedAccess) {
		t.Error("the access token of the revoked session is active")
	}
}

// TestLongRevocationAtTwoSites runs two sites with separate Redis servers. Given both
// configuration files, a single command must revoke sessions or keys at both sites.
func TestLongRevocationAtTwoSites(t *testing.T) {
	realtest.Long(t)
	first, second := newNode(t, "redis-berlin"), newNode(t, "redis-paris")
	servers := &harness.RedisServers{Addresses: []string{first.addr()}}
	stack := harness.New(t, &harness.Options{RedisServers: servers})
	servers.Addresses[0] = second.addr()
	stack.StartSignet(t).WaitReady(t)
	signet := func(args ...string) harness.Result {
		args = append(args, "--yes", "--config", stack.Config(0), "--config", stack.Config(1))
		return harness.Command{VaultToken: stack.Vault.RootToken}.Run(t, args...)
	}
	active := func(site int, token string) bool { return stack.Signet(site).Active(t, stack.Demo, token) }

	token := stack.Signet(0).ClientCredentials(t, stack.Demo)
	if !active(0, token) || !active(1, token) {
		t.Fatal("the token is not active at both sites")
	}
	signet("sessions", "revoke", "--client", "demo").Want(t, 0)
	if active(0, token) || active(1, token) {
		t.Error("the token is still active at one or both sites after revocation")
	}
	signet("keys", "revoke", "--all").Want(t, 0)
	for _, n := range []*node{first, second} {
		if kids := must(t, n.client.Do(t.Context(), "HLEN", "signet:revoked")); kids != int64(1) {
			t.Errorf("%s has %v revoked kids, want 1", n.name, kids)
		}
	}

	// With the second Redis down, the command must print the first site's result and an error
	// that names the second site.
	second.child.Kill()
	signet("sessions", "revoke", "--subject", "user:alice").
		Want(t, 1, "Sessions revoked: 0", stack.Config(1)+": the revocation takes effect", "redis at "+second.addr())
}
