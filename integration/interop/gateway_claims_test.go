package interop

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sort"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/internal/dpop/dpoptest"
	"signet/internal/jws"
)

const (
	claimsSection = "Pass claims to the API"
	claimsQuery   = "&claims=email,groups,tenant_id"
	ordersURL     = "https://orders.example.com"
)

// claimGateways holds the examples that have routes, with the changes in claimsSection and in
// docs/integrate/dpop.md.
var claimGateways = map[string]gatewayStarter{
	"nginx": func(t *testing.T, addresses gatewayAddresses, edits ...string) *harness.Child {
		t.Helper()
		return startNginx(t, addresses, append(nginxClaimEdits(t), edits...)...)
	},
	"nginx with cache": func(t *testing.T, addresses gatewayAddresses, edits ...string) *harness.Child {
		t.Helper()
		return startNginxWithCache(t, addresses, append(nginxClaimEdits(t), edits...)...)
	},
	"Caddy": func(t *testing.T, addresses gatewayAddresses, edits ...string) *harness.Child {
		t.Helper()
		return startCaddy(t, addresses, append([]string{
			"&cors=true", "&cors=true&base=" + publicURL + claimsQuery,
			"copy_headers ", "copy_headers Signet-Claim-Email Signet-Claim-Groups Signet-Claim-Tenant-Id ",
		}, edits...)...)
	},
	"HAProxy": func(t *testing.T, addresses gatewayAddresses, edits ...string) *harness.Child {
		t.Helper()
		identity := []string{`"signet-scope"`, `"signet-scope", "signet-claim-email", "signet-claim-groups", "signet-claim-tenant-id"`}
		return startHAProxyWithLua(t, addresses, identity, append(haproxyParameters("&base="+publicURL+claimsQuery), edits...)...)
	},
}

func nginxClaimEdits(t *testing.T) []string {
	t.Helper()
	return append(nginxDPoPEdits(t, ordersURL),
		publicURL+";", publicURL+claimsQuery+";",
		nginxLocation, nginxLocation+readPage(t, "integrate/gateways.md", "").gatewayFile(t, "nginx-claims.conf"))
}

// A claimsToken is an access token, with the headers that the API must receive for it.
type claimsToken struct {
	text string
	want map[string]string
}

// largestToken returns the largest token that issue can get. Its claims and scopes consist
// almost entirely of characters that percent-encoding triples.
func largestToken(t *testing.T, issue func(scope string, claims map[string]any) harness.Response) claimsToken {
	t.Helper()
	try := func(groupSize, scopeSize int) harness.Response {
		scope := allScopes
		for i := 0; scopeSize > 0; i++ {
			n := min(scopeSize, 100)
			scope += fmt.Sprintf(" orders:%d%s", i, strings.Repeat(";", n))
			scopeSize -= n
		}
		return issue(scope, map[string]any{"groups": []string{strings.Repeat("/", groupSize)}})
	}
	groupSize := sort.Search(jws.MaxSize, func(n int) bool { return try(n, 0).Status != http.StatusOK }) - 1
	scopeSize := sort.Search(jws.MaxSize, func(n int) bool { return try(groupSize, n).Status != http.StatusOK }) - 1
	resp := try(groupSize, scopeSize).Want(t, http.StatusOK)
	token := resp.String(t, "access_token")
	if len(token) < jws.MaxSize-20 { // one more scope adds up to 16 characters
		t.Fatalf("the largest token has %d bytes, want about %d", len(token), jws.MaxSize)
	}
	return claimsToken{text: token, want: map[string]string{
		"Signet-Claim-Groups": strings.Repeat("%2F", groupSize), "Signet-Scope": url.PathEscape(resp.String(t, "scope")),
	}}
}

// TestGatewaysPassClaims checks that the API receives the token's claims and never the
// caller's copies, on every route and even in the largest request that the manual allows.
func TestGatewaysPassClaims(t *testing.T) {
	t.Parallel()
	bearerClient, dpopClient := harness.NewClient(t, "portal"), harness.NewClient(t, "bound")
	const entry = `  - {id: %s, secrets: [%q], dpop: %t, grants: [issue], subjects: ["user:*"], audiences: ["https://api.example.com"],` +
		` scopes: ["orders:*"], claims: [email, groups, tenant_id]}` + "\n"
	stack := harness.New(t, &harness.Options{
		RetryOn503: true, Clients: fmt.Sprintf(entry, "portal", bearerClient.Hash, false) + fmt.Sprintf(entry, "bound", dpopClient.Hash, true),
	})
	key := dpoptest.NewKey(t)
	issueAs := func(client harness.Client) func(string, map[string]any) harness.Response {
		return func(scope string, claims map[string]any) harness.Response {
			return issueWithProof(t, stack.Signet(0), client, key, map[string]any{"subject": "user:alice", "scope": scope, "claims": claims})
		}
	}
	issue := func(claims map[string]any) string {
		return issueAs(bearerClient)(allScopes, claims).Want(t, http.StatusOK).String(t, "access_token")
	}
	withClaims := issue(map[string]any{"email": "a+b@example.com", "groups": []string{"staff,admin", "ops"}, "tenant_id": 7})
	withoutClaims := issue(map[string]any{})
	largest, largestBound := largestToken(t, issueAs(bearerClient)), largestToken(t, issueAs(dpopClient))
	withNulls := issue(map[string]any{"email": nil, "groups": nil, "tenant_id": nil})

	p := readPage(t, "integrate/gateways.md", "")
	if !strings.Contains(p.Section(t, claimsSection).Prose(), "`"+claimsQuery+"`") {
		t.Fatalf("%q does not show %s", claimsSection, claimsQuery)
	}
	names := []string{"Signet-Claim-Email", "Signet-Claim-Groups", "Signet-Claim-Tenant-Id"}
	var forged headers
	for _, name := range names {
		for _, spelling := range []string{name, strings.ToUpper(name), strings.ReplaceAll(name, "-", "_"), strings.ReplaceAll(name, "-", ".")} {
			forged = append(forged, [2]string{spelling, "forged"})
		}
	}
	for name, start := range claimGateways {
		t.Run(name, func(t *testing.T) {
			api := newRecordingAPI(t)
			addresses := replicaAddresses(t, stack, api.Listener.Addr().String())
			start(t, addresses)
			waitForGateway(t, addresses.listen)
			for _, route := range exampleRoutes {
				longPath := route.path + "/" + strings.Repeat("p", 2000) // the proof holds the path, and must fit in 4 KiB
				longURL := longPath + "?ids=" + strings.Repeat("7", 8<<10-len(longPath+"?ids="))
				proof := key.Proof(t, http.MethodGet, ordersURL+longPath, largestBound.text, nil)
				for _, c := range []struct {
					call
					want    map[string]string
					mayDeny bool
				}{
					{
						call: call{name: "a token with claims", headers: headers{bearer(withClaims)}},
						want: map[string]string{names[0]: "a%2Bb@example.com", names[1]: "staff%2Cadmin,ops", names[2]: "7"},
					},
					{call: call{name: "a token without claims", headers: headers{bearer(withoutClaims)}}},
					{call: call{name: "a token with null claims", headers: headers{bearer(withNulls)}}},
					{call: call{name: "a preflight", method: http.MethodOptions, headers: preflightHeaders()}},
					{call: call{name: "the largest token", target: longURL, headers: headers{bearer(largest.text)}}, want: largest.want},
					{
						call: call{name: "the largest bound token", target: longURL, headers: headers{{"Authorization", "DPoP " + largestBound.text}, {"DPoP", proof}}},
						want: largestBound.want,
					},
					{ // If the headers do not fit, the gateway must not omit one.
						call: call{name: "the largest token and cookies", target: longURL, headers: append(cookieHeaders(), bearer(largest.text))},
						want: largest.want, mayDeny: true,
					},
				} {
					c.name, c.target, c.headers = route.path+", "+c.name, cmp.Or(c.target, route.path), slices.Concat(c.headers, forged)
					status, _ := sendRaw(t, addresses.listen, c.call, strings.NewReplacer())
					requests := api.takeRequests()
					if c.mayDeny && status >= http.StatusBadRequest && len(requests) == 0 {
						continue
					}
					if status != http.StatusAccepted || len(requests) != 1 {
						t.Errorf("%s: got status %d and %d API requests, want 202 and 1", c.name, status, len(requests))
						continue
					}
					checkClaimHeaders(t, c.name, requests[0], c.want)
				}
			}
		})
	}
}

// checkClaimHeaders checks that the API received the headers in want, no other claim, and
// nothing forged.
func checkClaimHeaders(t *testing.T, name string, received http.Header, want map[string]string) {
	t.Helper()
	for header, values := range received {
		if slices.Contains(values, "forged") {
			t.Errorf("%s: the forged %s reached the API", name, header)
		}
		if got := strings.Join(values, "\n"); strings.HasPrefix(header, "Signet-Claim-") && want[header] == "" && got != "" {
			t.Errorf("%s: got %s %q, want no value", name, header, got)
		}
	}
	for header, value := range want {
		if got := strings.Join(received.Values(header), "\n"); got != value {
			t.Errorf("%s: got %s %.40q (%d bytes), want %.40q (%d bytes)", name, header, got, len(got), value, len(value))
		}
	}
}
