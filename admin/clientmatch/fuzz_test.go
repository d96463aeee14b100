package clientmatch

import (
	"strings"
	"testing"
	"unicode"
)

const fuzzClients = `issuers:
  - {name: a, issuer: "https://a", jwks: {url: "https://a/1"}}
  - {name: b, issuer: "https://a", jwks: {url: "https://a/2"}}
clients:
  - id: app
    assertions: [{issuer: a, subject: "job-*", claims: {k8s: {ns: shop}}}]
    users: [{issuer: a, audience: web, claims: {groups: staff}, scope_claim: scp}]
    grants: [token_exchange]
    audiences: [api]
    scopes: [read]
`

const (
	fuzzWorkload = `{iss: "https://a", aud: "https://tokens.example.com", sub: job-1, k8s: {ns: shop}}`
	fuzzUser     = `{"iss": "https://a", "aud": "web", "sub": "u\u009b2J", "groups": ["staff"], "scp": "read"}`
)

// wantPrintable allows the ASCII controls below the space, which JSON and tables escape themselves.
func wantPrintable(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if strings.ContainsFunc(text, func(r rune) bool { return r > ' ' && unicode.In(r, unicode.Cc, unicode.Bidi_Control) }) {
			t.Errorf("%q has a control character", text)
		}
	}
}

func wantPrintableResult(t *testing.T, r Result) {
	t.Helper()
	for _, match := range r.Matches {
		wantPrintable(t, string(match.User))
	}
	for _, rejection := range r.Rejections {
		wantPrintable(t, rejection.Reason)
	}
}

// FuzzExplain checks that every input gets an answer or an error, which is safe to print.
func FuzzExplain(f *testing.F) {
	for _, seed := range []string{fuzzWorkload, fuzzUser, "Bearer eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJodHRwczovL2EifQ.AA", "iss: \"\\u202e\"\nsub: x", "[", "null"} {
		f.Add(seed)
	}
	m := newMatcher(f, fuzzClients)

	f.Fuzz(func(t *testing.T, input string) {
		e, err := m.Explain(t.Context(), []byte(input), "a", "")

		if err != nil {
			wantPrintable(t, err.Error())
		} else if len(e.Matches)+len(e.Rejections) == 0 {
			t.Error("got neither a match nor a rejection")
		}
		wantPrintableResult(t, e.Result)
	})
}

// FuzzSuite checks that every file is either invalid or has checks, and that the output is safe to print.
func FuzzSuite(f *testing.F) {
	for _, seed := range []string{
		"claims: " + fuzzWorkload + "\nexpect: app\nsigned_by: a\nreject: {x: {k8s: {ns: null}}, \"\\u202e\": {signed_by: b}}",
		"claims: " + fuzzUser + "\nexpect: app\nsigned_by: a\nuser: \"a:u\\u009b2J\"\nreject: {}",
		"claims: {}\nexpect: app\nreject: {x: {}}",
		"# only a comment",
		"",
	} {
		f.Add(seed)
	}
	m := newMatcher(f, fuzzClients)

	f.Fuzz(func(t *testing.T, text string) {
		s := m.NewSuite()
		err := s.Run(t.Context(), "test.yaml", []byte(text))

		if (err == nil) != (len(s.Checks) > 0) {
			t.Fatalf("got %d checks and the error %v", len(s.Checks), err)
		}
		if err != nil {
			wantPrintable(t, strings.Split(err.Error(), "\n")...)
		}
		for _, c := range s.Checks {
			wantPrintable(t, string(c.Stranger), string(c.Problem))
			wantPrintableResult(t, c.Result)
		}
		for _, c := range s.Gaps(t.Context()).UntestedConditions {
			wantPrintable(t, c.Problem, string(c.Suggestion))
		}
	})
}
