package httpapi_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"testing"

	"signet/testutil/realtest"
)

// tokenWithClaims returns an access token whose custom claims are the JSON object claims.
func (s *testServer) tokenWithClaims(claims string) string {
	s.t.Helper()
	w := s.send(s.tokensRequest("login", `{"subject":"user:alice","claims":`+claims+`}`))
	if w.Code != http.StatusOK {
		s.t.Fatalf("claims %s: got status %d: %s", claims, w.Code, w.Body)
	}
	token, _ := jsonBody(s.t, w)["access_token"].(string)
	return token
}

// claimHeaders returns the Signet-Claim headers in header.
func claimHeaders(header http.Header) http.Header {
	claims := http.Header{}
	for name, values := range header {
		if strings.HasPrefix(name, "Signet-Claim") {
			claims[name] = values
		}
	}
	return claims
}

func TestVerifyClaimNames(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	s.setClients(map[string]string{"login": `grants: [issue], subjects: ["user:*"], claims: [tenant, username, "cognito:groups", "https://example.com/roles"]`})
	token := s.tokenWithClaims(`{"tenant":"acme","username":"alice","cognito:groups":["a","b"],"https://example.com/roles":"admin"}`)
	var names []string
	sixteenHeaders := http.Header{}
	for i := range 16 {
		names = append(names, fmt.Sprint("c", i))
		sixteenHeaders.Set(fmt.Sprint("Signet-Claim-C", i), "")
	}
	sixteen := strings.Join(names, ",")
	for _, c := range []struct {
		query  string
		status int
		want   http.Header
		detail string
	}{
		{query: "", status: 204},
		{query: "&claims=tenant", status: 204, want: http.Header{"Signet-Claim-Tenant": {"acme"}}},
		{query: "&claims=tenant%2Cusername", status: 204, want: http.Header{"Signet-Claim-Tenant": {"acme"}, "Signet-Claim-Username": {"alice"}}},
		{query: "&claims=tenant_id,x-Y9", status: 204, want: http.Header{"Signet-Claim-Tenant-Id": {""}, "Signet-Claim-X-Y9": {""}}},
		{query: "&claims=Tenant", status: 204, want: http.Header{"Signet-Claim-Tenant": {""}}}, // claim names are case-sensitive
		{query: "&claims=" + sixteen, status: 204, want: sixteenHeaders},
		{query: "&claims=tenant&path=/?&claims=username", status: 200, want: http.Header{"Signet-Claim-Tenant": {"acme"}}},
		{query: "&claims=tenant&scope=admin", status: 403},
		{query: "&claim=Groups:cognito:groups", status: 204, want: http.Header{"Signet-Claim-Groups": {"a,b"}}},
		{query: "&claim=my_roles:https://example.com/roles", status: 204, want: http.Header{"Signet-Claim-My-Roles": {"admin"}}},
		{query: "&claim=Roles%3Ahttps%3A%2F%2Fexample.com%2Froles", status: 204, want: http.Header{"Signet-Claim-Roles": {"admin"}}},
		{
			query: "&claim=Org:tenant&claims=tenant&claim=Sub:username", status: 204,
			want: http.Header{"Signet-Claim-Org": {"acme"}, "Signet-Claim-Tenant": {"acme"}, "Signet-Claim-Sub": {"alice"}},
		},
		{query: "&claim=Org:tenant,username", status: 204, want: http.Header{"Signet-Claim-Org": {""}}}, // one claim, not a list
		{query: "&claims=" + strings.Join(names[1:], ",") + "&claim=c0:c0", status: 204, want: sixteenHeaders},
		{query: "&claim=Org:tenant&path=/?&claim=User:username", status: 200, want: http.Header{"Signet-Claim-Org": {"acme"}}},

		{query: "&claims=" + sixteen + ",c16", status: 400, detail: "at most 16"},
		{query: "&claims=", status: 400, detail: "empty"},
		{query: "&claims=tenant,", status: 400, detail: "ASCII letters"},
		{query: "&claims=tenant,+username", status: 400, detail: "ASCII letters"},
		{query: "&claims=realm_access.roles", status: 400, detail: "ASCII letters"},
		{query: "&claims=https://example.com/roles", status: 400, detail: "ASCII letters"},
		{query: "&claims=r%C3%B4le", status: 400, detail: "ASCII letters"},
		{query: "&claims=a%0D%0Ab", status: 400, detail: "ASCII letters"},
		{query: "&claims=tenant&claims=username", status: 400, detail: "more than once"},
		{query: "&claims=sub", status: 400, detail: "only Signet sets"},
		{query: "&claims=tenant,Client_ID", status: 400, detail: "only Signet sets"},
		{query: "&claims=tenant,tenant", status: 400, detail: "both give the header Signet-Claim-Tenant"},
		{query: "&claims=tenant,TENANT", status: 400, detail: "both give the header Signet-Claim-Tenant"},
		{query: "&claims=a_b,a-b", status: 400, detail: "both give the header Signet-Claim-A-B"},
		{query: "&claims=" + sixteen + "&claim=Org:tenant", status: 400, detail: "at most 16"},
		{query: "&claim=" + strings.Join(names, ":x&claim=") + ":x&claim=Org:tenant", status: 400, detail: "at most 16"},
		{query: "&claim=tenant", status: 400, detail: "must be HEADER:CLAIM"},
		{query: "&claim=Org:", status: 400, detail: "must be HEADER:CLAIM"},
		{query: "&claim=:tenant", status: 400, detail: "must be HEADER:CLAIM"},
		{query: "&claim=a.b:tenant", status: 400, detail: "must be HEADER:CLAIM"},
		{query: "&claim=a%0D%0Ab:tenant", status: 400, detail: "must be HEADER:CLAIM"},
		{query: "&claim=Org:tenant&claim=", status: 400, detail: "empty"},
		{query: "&claim=Org:tenant&claim=User:%FF", status: 400, detail: "UTF-8"},
		{query: "&claim=User:sub", status: 400, detail: "only Signet sets"},
		{query: "&claim=Org:tenant&claim=ORG:username", status: 400, detail: "both give the header Signet-Claim-Org"},
		{query: "&claims=a_b&claim=A-B:tenant", status: 400, detail: "both give the header Signet-Claim-A-B"},
		{query: "&claim=Org:tenant&scope=a&scope=b", status: 400, detail: "more than once"},
		{query: "&claim=Org:tenant&audience=other", status: 400, detail: "more than once"},
	} {
		w := s.send(verifyRequest("GET", "?audience="+api+c.query, token))
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.detail) {
			t.Errorf("%s: got %d %s, want %d with %q", c.query, w.Code, w.Body, c.status, c.detail)
		}
		if got := claimHeaders(w.Header()); len(got)+len(c.want) > 0 && !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got headers %v, want %v", c.query, got, c.want)
		}
	}
}

func TestVerifyClaimValues(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)

	for value, want := range map[string]string{
		`"a+b@example.com"`:       "a%2Bb@example.com",
		`"Zo\u00eb, \"Z\""`:       "Zo%C3%AB%2C%20%22Z%22",
		`"\r\nSignet-Scope: all"`: "%0D%0ASignet-Scope:%20all",
		`""`:                      "",
		`["staff,admin", "/ops"]`: "staff%2Cadmin,%2Fops",
		`["", "a"]`:               ",a",
		`[]`:                      "",
		`null`:                    "",
		`"null"`:                  "null",
		`[null]`:                  "%5Bnull%5D",
		`["a", null]`:             "%5B%22a%22%2Cnull%5D",
		`[1, 2]`:                  "%5B1%2C2%5D",
		`{ "a": ["b"] }`:          "%7B%22a%22:%5B%22b%22%5D%7D",
		`12345678901234567890123`: "12345678901234567890123",
		`true`:                    "true",
	} {
		token := s.tokenWithClaims(`{"tenant":` + value + `}`)
		got := s.send(verifyRequest("GET", "?audience="+api+"&claims=tenant", token)).Header()["Signet-Claim-Tenant"]
		if len(got) != 1 || got[0] != want {
			t.Errorf("%s: got %q, want %q", value, got, want)
		}
	}
}

// An API that knows a claim's type must recover the token's value, with either of the
// common percent-decoders. No value may add a header or a list item.
func TestVerifyClaimsRoundTrip(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	random := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"a", "admin", ",", "%2C", "%", "+", " ", "\t", "\r\n", "\x00", "Signet-Claim-Role: x", `"`, `\`, ";", "[", "{a}", "<", "ë", "\u2028", "😀"}

	text := func(minPieces int) string {
		var b strings.Builder
		for range minPieces + random.IntN(6) {
			b.WriteString(pieces[random.IntN(len(pieces))])
		}
		return b.String()
	}

	for i := range realtest.Cases(600) {
		var value any
		switch i % 3 {
		case 0:
			value = text(0)
		case 1:
			list := []string{text(1)} // a list of one empty string would read as an empty list
			for range random.IntN(5) {
				list = append(list, text(0))
			}
			value = list
		default:
			others := []any{random.NormFloat64(), i%2 == 0, []any{text(0), 1.0}, []any{[]any{text(0)}}, map[string]any{text(0): text(0), "n": nil}}
			value = others[random.IntN(len(others))]
		}

		claims, err := json.Marshal(map[string]any{"tenant": value})
		if err != nil {
			t.Fatal(err)
		}
		headers := claimHeaders(s.send(verifyRequest("GET", "?audience="+api+"&claims=tenant", s.tokenWithClaims(string(claims)))).Header())

		encoded := headers.Get("Signet-Claim-Tenant")
		if len(headers) != 1 || len(headers["Signet-Claim-Tenant"]) != 1 {
			t.Fatalf("%s: got %q, want only one Signet-Claim-Tenant header", claims, headers)
		}
		if strings.ContainsFunc(encoded, func(r rune) bool { return r <= ' ' || r > '~' }) {
			t.Fatalf("%s: got %q, want only visible ASCII characters", claims, encoded)
		}
		for _, unescape := range []func(string) (string, error){url.PathUnescape, url.QueryUnescape} {
			if got, err := decodeClaim(encoded, value, unescape); err != nil || !reflect.DeepEqual(got, value) {
				t.Fatalf("%s: decoding %q gave %#v, %v", claims, encoded, got, err)
			}
		}
	}
}

// decodeClaim decodes a header as the manual describes, for a claim of the same type as like.
func decodeClaim(header string, like any, unescape func(string) (string, error)) (value any, err error) {
	items := strings.Split(header, ",")
	for i := range items {
		if items[i], err = unescape(items[i]); err != nil {
			return nil, err
		}
	}
	if _, list := like.([]string); list || len(items) != 1 {
		return items, nil
	}
	if _, ok := like.(string); ok {
		return items[0], nil
	}
	err = json.Unmarshal([]byte(items[0]), &value)
	return value, err
}
