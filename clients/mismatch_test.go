package clients_test

import (
	"strings"
	"testing"
)

func TestFindMismatch(t *testing.T) {
	t.Parallel()
	r := mustOpen(t, `issuers: [{name: ci, issuer: "https://ci"}, {name: unused, issuer: "https://unused"}]
clients:
  - {id: billing, assertions: [{issuer: ci, subject: "shop:billing"}]}
  - {id: orders, assertions: [{issuer: ci, subject: "shop:orders"}]}
  - {id: deploy, assertions: [{issuer: ci, claims: {repo: "7", env: production}}]}
  - {id: jobs, assertions: [{issuer: ci, claims: {k8s.io: {ns: batch}}}]}
  - {id: plain}`)

	const prefix = "closest rule belongs to client "

	for name, c := range map[string]struct{ token, clientID, want string }{
		"most matching claims":          {`{"sub": "shop:order", "repo": "7", "env": "staging"}`, "", prefix + `deploy: claim "env" is "staging", want "production"`},
		"most similar value":            {`{"sub": "shop:order"}`, "", prefix + `orders: claim "sub" is "shop:order", want "shop:orders"`},
		"tie":                           {`{"sub": "x"}`, "", prefix + `billing: claim "sub" is "x", want "shop:billing"`},
		"missing claim":                 {`{"repo": 7}`, "", prefix + `deploy: claim "env" is missing, want "production"`},
		"nested claim":                  {`{"k8s.io": {"ns": "bat"}}`, "", prefix + `jobs: claim "k8s.io > ns" is "bat", want "batch"`},
		"not a string":                  {`{"repo": "7", "env": [1]}`, "", prefix + `deploy: claim "env" is "[1]", want "production"`},
		"client_id limits the search":   {`{"sub": "shop:orders"}`, "jobs", prefix + `jobs: claim "k8s.io > ns" is missing, want "batch"`},
		"client without a rule":         {`{"sub": "shop:orders"}`, "plain", "client_id does not identify a client that has an assertion rule for this issuer"},
		"control characters and secret": {`{"sub": "\nsgr_abc\u202e\u009b"}`, "orders", prefix + `orders: claim "sub" is "\nsgr_...\u202e\u009b", want "shop:orders"`},
		"long value":                    {`{"sub": "` + strings.Repeat("x", 999) + `"}`, "orders", prefix + `orders: claim "sub" is "` + strings.Repeat("x", 255) + `", want "shop:orders"`},
	} {
		if got := r.FindMismatch(r.Issuers("https://ci"), parseClaims(t, c.token), c.clientID).String(); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}

	const want = "no client has an assertion rule for this issuer"
	if got := r.FindMismatch(r.Issuers("https://unused"), parseClaims(t, `{"sub": "shop:orders"}`), "").String(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMismatchTellsSimilarValuesApart(t *testing.T) {
	t.Parallel()
	const accent = " (character 2 is U+0075 'u', not U+00FC 'ü')"
	const pattern = ", where * is one or more characters other than :, / and *"
	long := strings.Repeat("x", 300)
	for name, c := range map[string]struct{ rule, claim, wantSuffix string }{
		"other word":             {"Süd", `"Nord"`, `is "Nord", want "Süd"`},
		"decomposed accent":      {"Süd", `"Su\u0308d"`, accent},
		"in an array":            {"Süd", `["a", "Su\u0308d"]`, accent},
		"before a wildcard":      {"Süd-*", `"Su\u0308d-1"`, accent},
		"in place of a wildcard": {"a-*", `"a-ü:1"`, pattern},
		"truncated":              {long + "a", `"` + long + `b"`, " (character 301 is U+0062 'b', not U+0061 'a')"},
		"number for a pattern":   {"1*", "17", `is "17" (not a string), want a string that matches "1*"` + pattern},
	} {
		r := mustOpen(t, `issuers: [{name: ci, issuer: "https://ci"}]
clients: [{id: a, assertions: [{issuer: ci, claims: {env: "`+c.rule+`"}}]}]`)
		got := r.FindMismatch(r.Issuers("https://ci"), parseClaims(t, `{"env": `+c.claim+`}`), "").Reason
		if !strings.HasSuffix(got, c.wantSuffix) {
			t.Errorf("%s: got %s, want it to end in %s", name, got, c.wantSuffix)
		}
	}
}
