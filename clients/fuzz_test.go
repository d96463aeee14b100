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
	})
}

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
