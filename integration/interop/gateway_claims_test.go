package interop

import (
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

// claimGateways maps gateways to functions that start them with the changes in claimsSection
// and in docs/recipes/dpop.md.
var claimGateways = map[string]func(*testing.T, gatewayAddresses, page) *harness.Child{
	"nginx": func(t *testing.T, addresses gatewayAddresses, p page) *harness.Child {
		t.Helper()
		return runNginx(t, addresses, "", "", nginxClaimEdits(t, p)...)
	},
	"nginx with cache": func(t *testing.T, addresses gatewayAddresses, p page) *harness.Child {
		t.Helper()
		cachePath := p.Code(t, gatewaySection, 0, "/var/cache/nginx/signet", t.TempDir())
		return runNginx(t, addresses, cachePath, p.Code(t, gatewaySection, 1), nginxClaimEdits(t, p)...)
	},
	"Caddy": func(t *testing.T, addresses gatewayAddresses, p page) *harness.Child {
		t.Helper()
		return runCaddy(t, addresses, "&cors=true", "&cors=true&base="+publicURL+claimsQuery,
			"copy_headers Signet-Subject Signet-Client Signet-Scope\n", p.Code(t, claimsSection, 1))
	},
	"HAProxy": func(t *testing.T, addresses gatewayAddresses, _ page) *harness.Child {
		t.Helper()
		identity := []string{`"signet-scope"`, `"signet-scope", "signet-claim-email", "signet-claim-groups", "signet-claim-tenant-id"`}
		return runHAProxyWithLua(t, addresses, identity, "orders%3Aread", "orders%3Aread&base="+publicURL+claimsQuery)
	},
}

func nginxClaimEdits(t *testing.T, p page) []string {
	t.Helper()
	edits := nginxDPoPEdits(t, ordersURL)
	edits[1] = strings.Replace(edits[1], ";\n", claimsQuery+";\n", 1)
	edits[3] += p.Code(t, claimsSection, 0)
	return edits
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
		scope := "orders:read"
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
// caller's copies, even in the largest request that the manual allows.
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
		return issueAs(bearerClient)("orders:read", claims).Want(t, http.StatusOK).String(t, "access_token")
	}
	withClaims := issue(map[string]any{"email": "a+b@example.com", "groups": []string{"staff,admin", "ops"}, "tenant_id": 7})
	withoutClaims := issue(map[string]any{})
	largest, largestBound := largestToken(t, issueAs(bearerClient)), largestToken(t, issueAs(dpopClient))
	longPath := "/orders/" + strings.Repeat("p", 2000) // the proof holds the path, and must fit in 4 KiB
	longURL := longPath + "?ids=" + strings.Repeat("7", 8<<10-len(longPath+"?ids="))

	p := readPage(t, "recipes/gateways.md", "")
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
			start(t, addresses, p)
			waitForGateway(t, addresses.readers)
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
				c.headers = slices.Concat(c.headers, forged)
				status, _ := sendRaw(t, addresses.readers, c.call, strings.NewReplacer())
				requests := api.takeRequests()
				if c.mayDeny && status >= http.StatusBadRequest && len(requests) == 0 {
					continue
				}
				if status != http.StatusAccepted || len(requests) != 1 {
					t.Errorf("%s: got status %d and %d API requests, want 202 and 1", c.name, status, len(requests))
					continue
				}
				for header, values := range requests[0] {
					if slices.Contains(values, "forged") {
						t.Errorf("%s: the forged %s reached the API", c.name, header)
					}
					if got := strings.Join(values, "\n"); slices.Contains(names, header) && c.want[header] == "" && got != "" {
						t.Errorf("%s: got %s %q, want no value", c.name, header, got)
					}
				}
				for header, want := range c.want {
					if got := strings.Join(requests[0].Values(header), "\n"); got != want {
						t.Errorf("%s: got %s %.40q (%d bytes), want %.40q (%d bytes)", c.name, header, got, len(got), want, len(want))
					}
				}
			}
		})
	}
}
