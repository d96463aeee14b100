package clients_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/admin/clientsfile"
	"signet/clients"
	"signet/testutil/expect"
)

func FuzzOpen(f *testing.F) {
	secret, hash := clients.NewSecret()
	entry := clientsfile.Entry{
		ID: "x", Secrets: []string{hash}, Grants: []string{"issue"}, Subjects: []string{"user:*"}, Audiences: []string{"api"},
		Scopes: []string{"read"}, Claims: []string{"tenant"}, Ring: "long", TTL: time.Hour, Introspect: true,
	}
	f.Add(renderFile(f, entry))

	for _, text := range []string{
		"", "clients: []", "clients:\n  - id: x\n  - id: x\n", "clients: [{id: a, ttl: 25h}]", "clients:\n  - *a\n", "a: &a [*a]",
		"clients:\n  - id: x\n    secrets: [" + secret + "]\n", "clients:\n  - id: \"" + secret, "%YAML " + secret + "\n---\n",
		"clients:\n  - id: !" + secret + " x\n", "? [a]\n: b\n", "clients: |\n  x\n",
		"# clients:\n", "clients:\n- id: x\n  secrets:\n  - {expires: &a ! '2027-03-31 12:00 UTC', hash: " + hash + "}\n  ttl: *a\n",
		"issuers:\n- name: i\n\tissuer: x\nclients:\n  -\n    id: x\n   keys: |\n      a\n      - id: y\n    secrets: [\n    ]\n",
		"clients:\n- id: x\n  enabled: false\n  session_quota: 5\n", "clients:\n- enabled: no\n  id: x\n - id: y\n\tenabled: false\n",
		ciIssuer + "\nclients: [{id: x, assertions: [{issuer: ci, subject: 'pr-*:web', claims: {a: {b: 'v*'}}}]}]",
		ciIssuer + "\nclients: [{id: x, grants: [token_exchange], audiences: [api], users: [{issuer: ci, scope_claim: scp, claims: {a: b}}]}]",
	} {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		r, err := open(t, text)
		if err != nil {
			checkRejection(t, text, err)
			return
		}
		c, ok := r.Lookup("x")
		if !ok {
			return
		}

		const longestMaxTTL = 24 * time.Hour
		if c.TTL > longestMaxTTL {
			t.Errorf("ttl %s is longer than %s", c.TTL, longestMaxTTL)
		}
		if !slices.Contains([]string{"", "main", "long"}, c.Ring) {
			t.Errorf("unknown ring %q", c.Ring)
		}
		expect.Equal(t, `AllowsClaim("exp")`, c.AllowsClaim("exp"), false)
		expect.Equal(t, `AllowsSubject("")`, c.AllowsSubject(""), false)
		expect.Equal(t, `AllowsSubject("*")`, c.AllowsSubject("*"), false)

		needsAudience := c.Allows(clients.GrantIssue) || c.Allows(clients.GrantClientCredentials)
		if needsAudience && len(c.Audiences) == 0 {
			t.Error("client has no audience, but one of its grants requires one")
		}
		if _, err := r.Authenticate("x", ""); err == nil {
			t.Error("an empty secret was accepted")
		}
		checkRules(t, c)
	})
}

func checkRules(t *testing.T, c *clients.Client) {
	t.Helper()
	for _, rule := range c.Assertions() {
		restricts := func(claim clients.RequiredClaim) bool {
			return !claim.IsPattern() || strings.Trim(claim.Value, "*:/") != ""
		}
		if !slices.ContainsFunc(rule.Claims, restricts) {
			t.Errorf("an assertions rule restricts nothing: %v", rule)
		}
	}
	for _, rule := range c.Users() {
		if slices.ContainsFunc(rule.Claims, clients.RequiredClaim.IsPattern) {
			t.Errorf("a users rule has a wildcard: %v", rule)
		}
		expect.Equal(t, "has scope_claim, like the first rule", rule.ScopeClaim != "", c.Users()[0].ScopeClaim != "")
	}
}

// FuzzSecondVersion loads a second version of a file. A client that is active although its entry is
// not valid must be just as it was, and its secret must still be in the file.
func FuzzSecondVersion(f *testing.F) {
	for _, text := range []string{baseFile, baseFile + "\tx", baseFile + " - id: reader\n", "- &a {id: *a}\nissuers: [", "clients:\n-\n"} {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		dir := newDir(t, files{"z.yaml": otherFile})
		running := startReplica(t, dir, baseFile)
		before, _ := running.Lookup("reader")
		running.saveAndCheckRejected(text)
		if strings.TrimSpace(text) == "" || !running.hasActive("reader") || startReplica(t, dir, text).hasActive("reader") {
			return
		}

		after, _ := running.Lookup("reader")
		expect.Equal(t, "client is unchanged", after == before, true)
		expect.Equal(t, "file has the secret", strings.Contains(strings.ReplaceAll(text, "\x00", ""), clients.Hash("secret0")), true)
	})
}

func (r replica) hasActive(id string) bool { return slices.Contains(r.IDs(), id) }

var secretPattern = regexp.MustCompile(`sgc_[A-Za-z0-9_-]+`)

func checkRejection(t *testing.T, text string, err error) {
	t.Helper()
	list := violations(t, err)
	if len(list) == 0 {
		t.Fatal("the file was rejected, but no violation was reported")
	}
	lines := strings.Count(text, "\n") + 1
	maxLine := lines + 1 // a violation at EOF may be reported one line past the end
	for _, v := range list {
		if v.Problem == "" || v.Remedy == "" {
			t.Errorf("violation is missing its problem or remedy: %+v", v)
		}
		if v.Line < 0 || v.Line > maxLine {
			t.Errorf("line out of range: %+v", v)
		}
	}
	if secretPattern.MatchString(err.Error()) {
		t.Errorf("the error contains a secret: %q", err)
	}
}
