package interop

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"signet/integration/harness"
)

// A methodCheck is a request with a token for scope, or without a token if scope is empty.
type methodCheck struct {
	call

	scope string
}

func methodChecks() (checks []methodCheck) {
	const read, write, admin = "orders:read", "orders:write", "orders:admin"
	add := func(method, scope string, accepted bool, extra ...[2]string) {
		checks = append(checks, methodCheck{call{method: method, headers: extra, wantAccepted: accepted}, scope})
	}

	// The reads come first, so that a cache could confuse them with the writes.
	for _, method := range []string{"GET", "HEAD"} {
		add(method, read, true)
		add(method, write, false)
	}
	for _, method := range []string{"POST", "PUT", "PATCH", "DELETE", "OPTIONS", "PURGE", "GETX", "XGET"} {
		add(method, write, true)
		add(method, read, false)
		add(method, admin, false)
	}
	add("get", read, false)

	add("OPTIONS", "", true, preflightHeaders()...)
	add("OPTIONS", read, false, preflightHeaders()...)
	add("DELETE", "", false, preflightHeaders()...)

	for _, name := range []string{"X-Forwarded-Method", "X-Original-Method"} {
		add("DELETE", read, false, [2]string{name, "GET"})
	}
	for _, name := range []string{"X-HTTP-Method-Override", "X-HTTP-Method", "X-Method-Override"} {
		override := [2]string{name, "DELETE"}
		add("POST", write, true, override)
		add("POST", read, false, [2]string{name, "GET"})
		add("GET", read, false, override)
		add("HEAD", read, false, override)
		add("OPTIONS", "", false, append(preflightHeaders(), override)...)
	}
	return checks
}

// TestGatewaysRequireWriteScope checks that only a GET or a HEAD passes with orders:read,
// whichever method the request's headers name.
func TestGatewaysRequireWriteScope(t *testing.T) {
	t.Parallel()
	r := routesTest{stack: harness.New(t, &harness.Options{RetryOn503: true}), api: newRecordingAPI(t)}
	authorization := map[string]headers{}
	for scope := range strings.FieldsSeq(allScopes) {
		authorization[scope] = headers{bearer(r.token(t, scope))}
	}
	starters := map[string]gatewayStarter{
		"Apache": startApacheOpenIDC,
		// Such a location has no `if`, so nginx first chooses the scope in its subrequest, a GET.
		"nginx with a short location": func(t *testing.T, addresses gatewayAddresses, _ ...string) *harness.Child {
			t.Helper()
			return startNginx(t, addresses, nginxLocation, "location /orders/ { proxy_pass http://api; }\n"+nginxLocation)
		},
	}
	maps.Copy(starters, claimGateways)

	for name, start := range starters {
		t.Run(name, func(t *testing.T) {
			address := r.start(t, start)
			waitForGateway(t, address)

			for _, c := range methodChecks() {
				request := call{method: c.method, headers: slices.Concat(c.headers, authorization[c.scope])}
				status, _ := sendRaw(t, address, request, strings.NewReplacer())

				if reached := len(r.api.takeRequests()) > 0; reached != c.wantAccepted {
					t.Errorf("%s with scope %q and headers %q: reached the API = %t (status %d), want %t",
						c.method, c.scope, c.headers, reached, status, c.wantAccepted)
				} else if !reached && !slices.Contains([]int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden}, status) {
					t.Errorf("%s with scope %q and headers %q: got status %d, want 400, 401 or 403", c.method, c.scope, c.headers, status)
				}
			}

			// Frameworks read these names as those above. A gateway may reject them or drop them.
			for _, alias := range []string{"X_HTTP_Method_Override", "X-HTTP_Method", "X.Method.Override"} {
				request := call{method: "GET", headers: slices.Concat(headers{{alias, "DELETE"}}, authorization["orders:read"])}
				sendRaw(t, address, request, strings.NewReplacer())

				for _, received := range r.api.takeRequests() {
					if received.Get(alias) != "" {
						t.Errorf("a GET reached the API with %s", alias)
					}
				}
			}
		})
	}
}
