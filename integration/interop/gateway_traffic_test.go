package interop

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"signet/integration/harness"
)

// An ordinaryCall is a request with a valid token, which must reach the API unchanged.
type ordinaryCall struct {
	call // its target follows the route's path

	manyGroups bool // the user has 25 groups
	restart    bool // Signet drops a connection, as it does when it restarts
	mayDeny    bool // the gateway may reject the request instead
}

var ordinaryCalls = []ordinaryCall{
	{call: call{name: "GET"}},
	{call: call{name: "HEAD", method: http.MethodHead}},
	{call: call{name: "DELETE", method: http.MethodDelete, target: "/7"}},
	{call: call{name: "dots in a name", target: "/.well-known/a..b"}},
	{call: call{name: "an encoded path", target: "/%C3%A9%20x;v=2"}},
	{call: call{name: "a path in the query", target: "/7?next=/../admin&a=%zz"}},
	{call: call{name: "a long query", target: "?q=" + strings.Repeat("x", 4000)}},
	{call: call{name: "another proxy's address", headers: headers{{"X-Forwarded-For", "198.51.100.1"}}}},
	{call: call{name: "a 2 MB upload", method: http.MethodPost, bodySize: 2 << 20}},
	{call: call{name: "a chunked 2 MB upload", method: http.MethodPut, bodySize: 2 << 20, chunked: true}},
	{call: call{name: "a 200 kB upload with 25 groups", method: http.MethodPost, bodySize: 200_000}, manyGroups: true},
	{call: call{name: "the identity in Connection", headers: headers{{"Connection", "keep-alive, signet-subject, OIDC_CLAIM_sub, OAUTH2_CLAIM_sub"}}}, mayDeny: true},
	{call: call{name: "a restart of Signet"}, restart: true},
}

// TestGatewaysPassOrdinaryTraffic sends ordinaryCalls to each route of every gateway example
// that the test suite can run.
func TestGatewaysPassOrdinaryTraffic(t *testing.T) {
	t.Parallel()
	client := harness.NewClient(t, "portal")
	stack := harness.New(t, &harness.Options{RetryOn503: true, Clients: fmt.Sprintf(
		`  - {id: portal, secrets: [%q], grants: [issue], subjects: ["user:*"], audiences: [%q], scopes: ["orders:*"], claims: [groups]}`+"\n",
		client.Hash, ordersAudience)})
	var groups []string
	for i := range 25 {
		groups = append(groups, fmt.Sprintf("%08d-0000-4000-8000-000000000000", i))
	}
	issue := func(t *testing.T, c ordinaryCall) string {
		t.Helper()
		request := map[string]any{"subject": "user:alice", "scope": allScopes}
		if c.manyGroups {
			request["claims"] = map[string]any{"groups": groups}
		}
		return stack.Signet(0).PostJSON(t, "/v1/tokens", client, request).Want(t, http.StatusOK).String(t, "access_token")
	}

	page := readPage(t, "integrate/gateways.md", stack.Signet(0).URL)
	starters := map[string]gatewayStarter{"Apache": startApacheOpenIDC, "local HAProxy": page.startLocalHAProxy, "local Apache": page.startLocalApache}
	maps.Copy(starters, claimGateways)
	allowUploads, forOrders := []string{nginxLocation, nginxLocation + "client_max_body_size 10m;\n"}, []string{billingAudience, ordersAudience}
	edits := map[string][]string{"nginx": allowUploads, "nginx with cache": allowUploads, "local HAProxy": forOrders, "local Apache": forOrders}
	subjectHeaders := map[string]string{"Apache": "OIDC_CLAIM_sub", "local Apache": "OAUTH2_CLAIM_sub", "local HAProxy": ""}
	for name, start := range starters {
		t.Run(name, func(t *testing.T) {
			api, replica := newRecordingAPI(t), newPausingProxy(t, stack.Signet(0).URL)
			addresses := replicaAddresses(t, stack, api.Listener.Addr().String())
			addresses.signets = [2]string{replica.Listener.Addr().String(), replica.Listener.Addr().String()}
			gateway := start(t, addresses, edits[name]...)
			waitForGateway(t, addresses.listen)
			subjectHeader, ok := subjectHeaders[name]
			if !ok {
				subjectHeader = "Signet-Subject"
			}
			for i, route := range exampleRoutes {
				for _, c := range ordinaryCalls {
					if c.restart && i > 0 {
						continue // Caddy takes 3 seconds each time
					}
					c.target, c.headers = route.path+c.target, append(headers{bearer(issue(t, c))}, c.headers...)
					replica.dropNext.Store(c.restart)
					status, _ := sendRaw(t, addresses.listen, c.call, strings.NewReplacer())
					received := api.takeRequests()
					if c.mayDeny && status == http.StatusBadRequest && len(received) == 0 {
						continue
					}
					if status != http.StatusAccepted || len(received) != 1 {
						t.Errorf("%s, %s: got status %d and %d API requests, want 202 and 1\n%s", route.path, c.name, status, len(received), gateway.Log())
						continue
					}
					c.checkReceived(t, received[0], addresses.listen, subjectHeader)
				}
			}
		})
	}
}

// checkReceived checks what the API received from the gateway at address. An empty
// subjectHeader means that the gateway does not identify the caller.
func (c ordinaryCall) checkReceived(t *testing.T, received http.Header, address, subjectHeader string) {
	t.Helper()
	host, port, _ := strings.Cut(address, ":")
	forwardedFor := strings.Split(strings.Join(received.Values("X-Forwarded-For"), ","), ",")
	for _, field := range []struct{ name, got, want string }{
		{"target", received.Get(":target"), c.target},
		{"body size", received.Get(":size"), strconv.Itoa(c.bodySize)},
		{"host", strings.TrimSuffix(received.Get(":host"), ":"+port), host}, // nginx omits the port
		{"last X-Forwarded-For", strings.TrimSpace(forwardedFor[len(forwardedFor)-1]), host},
		{"token", received.Get("Authorization"), c.headers[0][1]},
	} {
		if field.got != field.want {
			t.Errorf("%.20s, %s: the API received the %s %.60q, want %.60q", c.target, c.name, field.name, field.got, field.want)
		}
	}
	if got := received.Get(subjectHeader); subjectHeader != "" && got != "user:alice" {
		t.Errorf("%.20s, %s: the API received the subject %q, want user:alice", c.target, c.name, got)
	}
}

// Caddy can put a connection to the API into its pool of connections to Signet. That race is
// too rare to test, so this test checks that there is no pool.
func TestCaddyDoesNotReuseConnections(t *testing.T) {
	t.Parallel()
	var reusable atomic.Bool
	replica := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		reusable.Store(!r.Close)
		w.WriteHeader(http.StatusUnauthorized)
	}))
	t.Cleanup(replica.Close)
	address := replica.Listener.Addr().String()
	addresses := gatewayAddresses{listen: harness.FreeAddr(t), signets: [2]string{address, address}, api: startAPI(t)}
	startCaddy(t, addresses)
	waitForGateway(t, addresses.listen)
	if reusable.Load() {
		t.Error("Caddy keeps its connection to Signet open")
	}
}

// The JWKS is empty after `signet keys revoke --kid --force` while Vault is unavailable.
func TestHAProxyDropsLastKey(t *testing.T) {
	t.Parallel()
	stack := harness.New(t, nil)
	signet := stack.Signet(0)
	token := signet.PostJSON(t, "/v1/tokens", stack.Demo, map[string]any{"subject": "user:alice", "audience": []string{billingAudience}}).
		Want(t, http.StatusOK).String(t, "access_token")
	empty := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(`{"keys":[]}`)) }))
	t.Cleanup(empty.Close)

	dir := t.TempDir()
	for _, step := range []struct {
		jwksServer string
		want       int
	}{{signet.URL, http.StatusOK}, {empty.URL, http.StatusUnauthorized}} {
		readPage(t, "integrate/gateways.md", step.jwksServer).writeHAProxyKeys(t, dir)
		addresses := gatewayAddresses{listen: harness.FreeAddr(t), api: startAPI(t)}
		readPage(t, "integrate/gateways.md", signet.URL).startHAProxyWithKeys(t, addresses, dir)
		waitForGateway(t, addresses.listen)
		if got := statusWithToken(t, addresses.listen, token); got != step.want {
			t.Errorf("with the keys from %s: got status %d, want %d", step.jwksServer, got, step.want)
		}
	}
}
