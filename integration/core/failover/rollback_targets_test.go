package failover_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
)

// A target is a session, or an access token without one, that a test revokes or leaves alone.
type target struct {
	login

	client  harness.Client
	replica int    // where it was issued
	used    string // a refresh token whose use is a replay
	way     *way   // nil if it is never revoked

	round    int  // in which it was revoked or, if it never is, created
	unlogged bool // Vault has gone back to before its revocation
}

// A way is a kind of revocation, and the interface through which it is made.
type way struct {
	name   string
	create func(*testing.T, *rollbacks, *target)
	// revoke makes one attempt, and reports whether Signet acknowledged it.
	revoke func(*testing.T, *rollbacks, *target) bool
	// once forbids a retry, whose response would not be an acknowledgment.
	once bool
	// keepsSession means that the target's refresh token stays valid.
	keepsSession bool
}

// ways lists the revocations that end only their own target.
var ways = []*way{
	{name: "a refresh token", create: startSession, revoke: byRequest("session")},
	{name: "an access token", create: startSession, revoke: byRequest("token"), keepsSession: true},
	{name: "a user", create: startSession, revoke: byRequest("sessions")},
	{name: "a provider's logout", create: startSession, revoke: byRequest("logout")},
	{name: "a provider's logout without a session", create: exchangeToken, revoke: byRequest("logout")},
	{name: "a detected reuse", create: startUsedSession, revoke: replay, once: true},
	{name: "a session", create: startSession, revoke: func(t *testing.T, r *rollbacks, x *target) bool {
		t.Helper()
		return r.tryDelete(t, x.replica, "/v1/sessions/"+x.sid)
	}},
	{name: "a client", create: issueToOwnClient, revoke: func(t *testing.T, r *rollbacks, x *target) bool {
		t.Helper()
		return r.tryDelete(t, x.replica, "/v1/sessions?client="+x.client.ID)
	}},
	{name: "a session by command", create: startSession, revoke: byCommand(func(x *target) string { return "--sid=" + x.sid })},
	{name: "a user by command", create: startSession, revoke: byCommand(func(x *target) string { return "--subject=idp:" + x.user })},
	{name: "a client by command", create: issueToOwnClient, revoke: byCommand(func(x *target) string { return "--client=" + x.client.ID })},
}

func byRequest(kind string) func(*testing.T, *rollbacks, *target) bool {
	return func(t *testing.T, r *rollbacks, x *target) bool {
		t.Helper()
		return r.tryRevoke(t, x.replica, kind, x.login)
	}
}

// byCommand runs `sessions revoke` without a token, so that it uses the host's Vault login.
func byCommand(flag func(*target) string) func(*testing.T, *rollbacks, *target) bool {
	return func(t *testing.T, r *rollbacks, x *target) bool {
		t.Helper()
		result := harness.Command{}.Run(t, "sessions", "revoke", "--yes", "--config", r.Config(x.replica), flag(x))
		// A session that Redis has lost looks like a typo, but its revocation must hold too.
		return result.Code == 0 || strings.Contains(result.Stderr, "the revocation is stored anyway")
	}
}

func replay(t *testing.T, r *rollbacks, x *target) bool {
	t.Helper()
	response, _ := r.tryRefresh(x.replica, x, x.used) // after an error, the status is 0
	return response.Status == http.StatusBadRequest
}

// newTarget creates a target for a new user, at a random replica.
func (r *rollbacks) newTarget(t *testing.T, create func(*testing.T, *rollbacks, *target)) *target {
	t.Helper()
	r.users++
	x := &target{login: login{user: fmt.Sprint("u", r.users)}, client: r.portal, replica: r.random.IntN(2), round: r.round}
	create(t, r, x)
	return x
}

func startSession(t *testing.T, r *rollbacks, x *target) {
	t.Helper()
	x.login = r.logIn(t, x.replica, x.user)
}

func startUsedSession(t *testing.T, r *rollbacks, x *target) {
	t.Helper()
	startSession(t, r, x)
	x.used = x.refresh
	for range 2 { // the grace period covers only the previous token
		if !r.refreshes(t, x.replica, x) {
			t.Fatalf("the new session of %s is rejected", x.user)
		}
	}
}

func exchangeToken(t *testing.T, r *rollbacks, x *target) {
	t.Helper()
	r.requestToken(t, x, url.Values{
		"grant_type":         {"urn:ietf:params:oauth:grant-type:token-exchange"},
		"subject_token_type": {"urn:ietf:params:oauth:token-type:id_token"},
		"subject_token":      {r.idpToken(t, x.user, map[string]any{})},
	})
}

// issueToOwnClient gets a token for a client that no other target uses.
func issueToOwnClient(t *testing.T, r *rollbacks, x *target) {
	t.Helper()
	x.client, r.services = r.services[0], r.services[1:]
	r.requestToken(t, x, url.Values{"grant_type": {"client_credentials"}})
}

func (r *rollbacks) requestToken(t *testing.T, x *target, form url.Values) {
	t.Helper()
	harness.Eventually(t, time.Minute, x.client.ID+" gets a token", func() (ok bool) {
		response, _ := r.Signet(x.replica).TryPost("/oauth2/token", x.client, form) // after an error, there is no token
		x.access, ok = response.JSON["access_token"].(string)
		return ok
	})
}

// newServices returns n clients, and their entries for clients.yaml.
func newServices(t *testing.T, n int) (services []harness.Client, entries string) {
	t.Helper()
	var b strings.Builder
	for i := range n {
		c := harness.NewClient(t, fmt.Sprint("service-", i))
		services = append(services, c)
		fmt.Fprintf(&b, "  - {id: %s, secrets: [%q], grants: [client_credentials], audiences: [\"https://api.example.com\"]}\n", c.ID, c.Hash)
	}
	return services, b.String()
}

func (r *rollbacks) tryRefresh(replica int, x *target, token string) (harness.Response, error) {
	return r.Signet(replica).TryPost("/oauth2/token", x.client, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {token}})
}

// refreshes reports whether x's newest refresh token is accepted, and keeps its successor. It
// retries while Redis is unavailable.
func (r *rollbacks) refreshes(t *testing.T, replica int, x *target) (accepted bool) {
	t.Helper()
	harness.Eventually(t, time.Minute, "a refresh token is accepted or rejected", func() bool {
		response, _ := r.tryRefresh(replica, x, x.refresh) // after an error, the status is 0
		if accepted = response.Status == http.StatusOK; accepted {
			x.refresh = response.String(t, "refresh_token")
		}
		return accepted || response.Status == http.StatusBadRequest
	})
	return accepted
}
