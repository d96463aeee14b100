package clients_test

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestWildcardRuleMatches(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		pattern, value string
		want           bool
	}{
		{"refs/tags/v*", `"refs/tags/v1.2"`, true},
		{"refs/tags/v*", `["a", "refs/tags/v1"]`, true},
		{"refs/tags/v*", `"refs/tags/v"`, false},
		{"refs/tags/v*", `"refs/tags/v1/x"`, false},
		{"refs/tags/v*", `"refs/tags/v1:x"`, false},
		{"refs/tags/v*", `"refs/tags/v*"`, false},
		{"refs/tags/v*", `"x/refs/tags/v1"`, false},
		{"1*", `17`, false},
		{"t*", `true`, false},
		{"n*", `null`, false},
		{"*a*", `"a"`, false},
		{"*a*", `["a"]`, false},
	} {
		for _, subject := range []string{"", "subject: s, "} { // scanned, and indexed
			r := mustOpen(t, ciIssuer+"\nclients: [{id: job, assertions: [{issuer: ci, "+subject+`claims: {a: {b: "`+c.pattern+`"}}}]}]`)
			if got := authenticates(t, r, `{"sub": "s", "a": {"b": `+c.value+"}}"); got != c.want {
				t.Errorf("%s%s with %s: got match = %t, want %t", subject, c.pattern, c.value, got, c.want)
			}
		}
	}
}

func TestUnsafeWildcardRuleIsRejected(t *testing.T) {
	t.Parallel()
	const private, github, gitlab = "https://ci", "https://token.actions.githubusercontent.com", "https://gitlab.com"
	const nothing, host, noID = "restricts nothing", "trust domain", "assertions[0]: has a wildcard but no exact owner"

	for _, c := range []struct{ issuer, rule, want string }{
		{private, `subject: "*", claims: {a: "*/*"}`, nothing},
		{private, `subject: "system:serviceaccount:*:*"`, nothing},
		{private, `subject: "*", claims: {a: b}`, ""},
		{private, `subject: "spiffe://*/web"`, host},
		{private, `subject: "spiffe://example.com*/web"`, host},
		{private, `subject: "*://example.com/web"`, host},
		{private, `subject: "spiffe://example.com/*"`, ""},
		{private, `claims: {email: "deploy@acme-*.example.com"}`, "in its domain"},
		{private, `claims: {email: "deploy*"}`, "in its domain"},
		{private, `claims: {email: "deploy-*@example.com"}`, ""},
		{private, `subject: "repo:acme/shop:*"`, "only pull requests"},
		{github, `subject: "repo:acme*/shop:ref:refs/heads/main"`, noID},
		{github, `claims: {repository_id: "1*"}`, noID},
		{github, `claims: {repository: acme/shop, ref: "refs/tags/v*"}`, ""},
		{github, `claims: {actor_id: "1", ref: "refs/tags/v*"}`, noID},
		{github, `claims: {repository_id: "1", ref: "refs/tags/v*"}`, ""},
		{gitlab, `claims: {namespace_path: "acme/*"}`, noID},
		{gitlab, `claims: {namespace_id: "1", project_path: "acme/*"}`, ""},
	} {
		_, err := open(t, `issuers: [{name: ci, issuer: "`+c.issuer+`"}]`+"\nclients: [{id: job, assertions: [{issuer: ci, "+c.rule+"}]}]")
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %v, want %q", c.rule, err, c.want)
		}
	}
}

func TestFallbackDropsWildcardRuleOfPublicIssuer(t *testing.T) {
	t.Parallel()
	f := newFixture(t, newDir(t, files{
		"issuers.yaml": `issuers: [{name: ci, issuer: "https://gitlab.example.com"}]`,
		"deploy.yaml":  `clients: [{id: deploy, assertions: [{issuer: ci, claims: {namespace_path: "acme*"}}]}]`,
	}))
	replaceFile(t, filepath.Join(f.path, "issuers.yaml"), `issuers: [{name: ci, issuer: "https://gitlab.com"}]`)
	if f.Reload() == nil {
		t.Error("the rule was accepted")
	}
	if got := f.MatchAssertions(f.Issuers("https://gitlab.com")[0], parseClaims(t, `{"namespace_path": "acme-other"}`)); got != nil {
		t.Errorf("another customer authenticates as %s", got[0].ID)
	}
}

func TestWildcardRuleMakesOthersAmbiguous(t *testing.T) {
	t.Parallel()
	for subject, want := range map[string]int{"pr-1:web": 1, "pr-1*:web": 1, "pr-*:web": 2, "pr-:web": 0, "prod:web": 0} {
		r := mustOpen(t, ciIssuer+"\nclients:\n"+`- {id: all, assertions: [{issuer: ci, subject: "pr-*:web"}]}`+"\n"+
			`- {id: one, assertions: [{issuer: ci, subject: "`+subject+`"}]}`)
		if got := r.Ambiguities(); len(got) != want {
			t.Errorf("%s: got %v, want %d ambiguities", subject, got, want)
		}
	}
}
