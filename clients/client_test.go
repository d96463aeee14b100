package clients_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"signet/admin/clientsfile"
	"signet/clients"
)

func TestAllows(t *testing.T) {
	t.Parallel()
	// token_exchange is omitted because it also requires `exchanges` to be set.
	all := []clients.Grant{clients.GrantClientCredentials, clients.GrantRefreshToken, clients.GrantIssue}
	for _, listedGrants := range [][]clients.Grant{nil, all[:1], all[1:2], all[2:], all[:2], all} {
		e := clientsfile.Entry{Audiences: []string{"api"}}
		for _, g := range listedGrants {
			e.Grants = append(e.Grants, string(g))
		}
		c := newClient(t, e)
		for _, g := range append(slices.Clone(all), "", "password", "Issue") {
			if want := slices.Contains(listedGrants, g); c.Allows(g) != want {
				t.Errorf("grants %q: Allows(%q) = %t, want %t", listedGrants, g, !want, want)
			}
		}
	}
}

func TestAllowsSubject(t *testing.T) {
	t.Parallel()
	cases := map[string]struct {
		patterns []string
		subject  string
		want     bool
	}{
		"equal":                     {[]string{"alice"}, "alice", true},
		"another subject":           {[]string{"alice"}, "bob", false},
		"different case":            {[]string{"alice"}, "Alice", false},
		"extra suffix":              {[]string{"alice"}, "alice2", false},
		"extra prefix":              {[]string{"alice"}, "malice", false},
		"star":                      {[]string{"user:*"}, "user:alice", true},
		"star matching nothing":     {[]string{"user:*"}, "user:", false},
		"star across a colon":       {[]string{"user:*"}, "user:a:b", false},
		"star across a slash":       {[]string{"user:*"}, "user:a/b", false},
		"trailing slash":            {[]string{"user:*"}, "user:a/", false},
		"star matching non-ASCII":   {[]string{"user:*"}, "user:zoë", true},
		"text before the pattern":   {[]string{"user:*"}, "super-user:a", false},
		"text after the pattern":    {[]string{"*:user"}, "a:user2", false},
		"star alone":                {[]string{"*"}, "anybody", true},
		"lone star, colon in value": {[]string{"*"}, "user:a", false},
		"lone star, slash in value": {[]string{"*"}, "/", false},
		"two stars":                 {[]string{"*:*"}, "user:a", true},
		"two stars, three parts":    {[]string{"*:*"}, "user:a:b", false},
		"three stars":               {[]string{"*:*/*"}, "a:b/c", true},
		"stars between letters":     {[]string{"a*b*c"}, "axbxbxc", true},
		"stars between letters, one matching nothing": {[]string{"a*b*c"}, "axbc", false},
		"backtracking":                 {[]string{"*ab"}, "aabab", true},
		"dot is not special":           {[]string{"user.*"}, "user:a", false},
		"question mark is not special": {[]string{"user:?"}, "user:a", false},
		"brackets are not special":     {[]string{"user:[ab]"}, "user:a", false},
		"second pattern":               {[]string{"a", "b:*"}, "b:c", true},
		"no pattern":                   {nil, "alice", false},
		"value equal to the pattern":   {[]string{"user:*"}, "user:*", false},
		"value containing a star":      {[]string{"user:*"}, "user:a*", false},
		"empty":                        {[]string{"*"}, "", false},
		"newline":                      {[]string{"user:*"}, "user:a\n", false},
		"NUL":                          {[]string{"user:*"}, "user:\x00", false},
		"DEL":                          {[]string{"user:*"}, "user:\x7f", false},
		"C1 control":                   {[]string{"user:*"}, "user:\u0085", false},
		"invalid UTF-8":                {[]string{"user:*"}, "user:\xff", false},
		"255 bytes":                    {[]string{"*"}, strings.Repeat("a", 255), true},
		"256 bytes":                    {[]string{"*"}, strings.Repeat("a", 256), false},
		"256 bytes of multibyte runes": {[]string{"*"}, strings.Repeat("é", 128), false},
	}

	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client := newClient(t, clientsfile.Entry{Grants: []string{"issue"}, Audiences: []string{"api"}, Subjects: c.patterns})
			if got := client.AllowsSubject(c.subject); got != c.want {
				t.Fatalf("subject %q, patterns %q: got %t, want %t", c.subject, c.patterns, got, c.want)
			}
		})
	}
}

func TestAllowsClaim(t *testing.T) {
	t.Parallel()
	c := newClient(t, clientsfile.Entry{Claims: []string{"tenant", "https://example.com/role"}})
	for _, name := range []string{"tenant", "https://example.com/role"} {
		if !c.AllowsClaim(name) {
			t.Errorf("%s was rejected", name)
		}
	}
	for _, name := range []string{"", "Tenant", "tenan", "tenants", "tenant ", "role", "exp", "EXP", "iss", "sub", "aud", "jti", "scope", "client_id", "active", "kid"} {
		if c.AllowsClaim(name) {
			t.Errorf("%q was allowed", name)
		}
	}
	if newClient(t, clientsfile.Entry{}).AllowsClaim("tenant") {
		t.Error("a client with no allowed claims was able to set a claim")
	}
}

// A client's `claims` list must not include a registered claim, in any letter case.
func TestRegisteredClaims(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"iss", "sub", "aud", "exp", "nbf", "iat", "jti", "scope", "client_id", "typ", "alg", "kid", "active", "token_type"} {
		for _, spelling := range []string{name, strings.ToUpper(name), strings.ToUpper(name[:1]) + name[1:]} {
			_, err := clientsfile.Entry{ID: "x", Claims: []string{spelling}}.YAML()
			if err == nil || !strings.Contains(err.Error(), "is a registered claim") {
				t.Errorf("%s: got %v, want a registered claim error", spelling, err)
			}
		}
	}
}

func TestAudience(t *testing.T) {
	t.Parallel()
	c := newClient(t, clientsfile.Entry{Audiences: []string{"https://a", "https://b", "https://c", "https://d/", "https://e", "https://e/", "https://f/api"}})

	for name, audiences := range map[string]struct{ requested, want []string }{
		"first is the default":     {nil, []string{"https://a"}},
		"empty list":               {[]string{}, []string{"https://a"}},
		"single audience":          {[]string{"https://b"}, []string{"https://b"}},
		"request order is kept":    {[]string{"https://c", "https://a"}, []string{"https://c", "https://a"}},
		"repeated":                 {[]string{"https://b", "https://b"}, []string{"https://b"}},
		"extra slash":              {[]string{"https://a/"}, []string{"https://a"}},
		"missing slash":            {[]string{"https://d"}, []string{"https://d/"}},
		"with and without a slash": {[]string{"https://b/", "https://b"}, []string{"https://b"}},
		"policy lists both forms":  {[]string{"https://e/", "https://e"}, []string{"https://e/", "https://e"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got, err := c.Audience(audiences.requested)
			if err != nil || !slices.Equal(got, audiences.want) {
				t.Fatalf("got %q, %v, want %q", got, err, audiences.want)
			}
		})
	}

	for name, requested := range map[string][]string{
		"unknown":               {"https://x"},
		"one of two is unknown": {"https://a", "https://x"},
		"different case":        {"https://A"},
		"two extra slashes":     {"https://a//"},
		"slash after a path":    {"https://f/api/"},
		"slash after a query":   {"https://a?b=/"},
		"empty":                 {""},
		"star":                  {"*"},
		"two in one string":     {"https://a https://b"},
		"quote and backslash":   {`"x\`},
		"control character":     {"a\nb"},
		"too long":              {strings.Repeat("x", 5000)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got, err := c.Audience(requested)
			if got != nil || !errors.Is(err, clients.ErrTarget) {
				t.Fatalf("got %q, %v, want ErrTarget", got, err)
			}
			checkDescription(t, err)
		})
	}

	if got, err := newClient(t, clientsfile.Entry{}).Audience(nil); got != nil || !errors.Is(err, clients.ErrTarget) {
		t.Errorf("client without audiences: got %q, %v, want ErrTarget", got, err)
	}
}

func TestAudienceReturnsCopy(t *testing.T) {
	t.Parallel()
	c := newClient(t, clientsfile.Entry{Audiences: []string{"a", "b"}})
	for _, requested := range [][]string{nil, {"a", "b"}} {
		got, err := c.Audience(requested)
		if err != nil {
			t.Fatal(err)
		}
		got[0] = "mallory"
	}
	if got, err := c.Audience(nil); err != nil || got[0] != "a" {
		t.Errorf("got %q, %v after modifying a result, want the original audience", got, err)
	}
}

// checkDescription checks that err is short and valid as an error_description (RFC 6749
// section 5.2).
func checkDescription(t *testing.T, err error) {
	t.Helper()
	forbidden := func(r rune) bool { return r < 0x20 || r > 0x7e || r == '"' || r == '\\' }
	if strings.ContainsFunc(err.Error(), forbidden) || len(err.Error()) > 200 {
		t.Errorf("invalid error_description: %q", err.Error())
	}
}
