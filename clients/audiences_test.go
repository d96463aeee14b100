package clients_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"signet/admin/clientsfile"
	"signet/clients"
	"signet/testutil"
)

// withAudiences returns a file whose client has the scope "admin" at each plain audience.
func withAudiences(list string) string {
	return "clients:\n- id: x\n  scopes: [admin]\n  audiences: " + list + "\n"
}

func TestAudienceScopesAreReadAlike(t *testing.T) {
	t.Parallel()
	block := withAudiences("\n  - audience: https://a # stock\n    scopes:\n    - read\n    - bin:*\n  - b")
	for name, text := range map[string]string{
		"flow":         withAudiences("[{audience: https://a, scopes: [read, 'bin:*']}, b]"),
		"scopes first": withAudiences("[{scopes: [read, 'bin:*'], audience: https://a}, b,]"),
		"block":        block,
		"Windows":      "\ufeff" + strings.ReplaceAll(block, "\n", "\r\n"),
		"Terraform":    withAudiences("\n  - \"audience\": \"https://a\"\n    \"scopes\":\n    - \"read\"\n    - \"bin:*\"\n  - \"b\""),
		"JSON":         `{"clients":[{"id":"x","scopes":["admin"],"audiences":[{"audience":"https://a","scopes":["read","bin:*"]},"b"]}]}`,
		"alias":        "clients:\n- {id: y, scopes: &s [read, 'bin:*']}\n- {id: x, scopes: [admin], audiences: [{audience: https://a, scopes: *s}, b]}",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, _ := mustOpen(t, text).Lookup("x")
			got := [][]string{c.Audiences, c.ScopesAt("https://a"), c.ScopesAt("b")}
			if want := [][]string{{"https://a", "b"}, {"read", "bin:*"}, {"admin"}}; !slices.EqualFunc(got, want, slices.Equal) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestMalformedAudienceRejectsEntry(t *testing.T) {
	t.Parallel()
	for list, want := range map[string]string{
		"[{audience: a}]":                         "scopes: is missing",
		"[{audience: a, scopes: null}]":           "scopes: is missing",
		"[audience: a, scopes: [read]]":           "scopes: is missing",
		"\n  - audience: a\n    scopes:":          "expected a list",
		"[{audience: a, scope: [read]}]":          "unknown key",
		"[{audience: a, scopes: [r], ttl: 1m}]":   "unknown key",
		"[{audience: a, scopes: read}]":           "expected a list",
		"[{audience: a, scopes: [read write]}]":   "not a valid scope",
		"[{scopes: [read]}]":                      "audiences[0].audience",
		"[{audience: '', scopes: [read]}]":        "audiences[0].audience",
		"[{audience: [a, b], scopes: [read]}]":    "expected a string",
		"[{audience: '*', scopes: [read]}]":       "not a valid audience",
		"[{a: [read]}]":                           "{audience: URL, scopes: [read]}",
		"\n  - https://a: [read]":                 "{audience: URL, scopes: [read]}",
		"\n  - https://a:\n    - read":            "{audience: URL, scopes: [read]}",
		"\n  - https://a: {scopes: [read]}":       "{audience: URL, scopes: [read]}",
		"\n  - urn:a:":                            "quote it",
		"[{}]":                                    "got a mapping",
		"['{audience: a, scopes: [read]}']":       "not a valid audience",
		"[a, {audience: a, scopes: [read]}]":      "listed twice",
		"[x://a/, {audience: x://a, scopes: []}]": "trailing slash",
		"[x://a, {audience: x://a/, scopes: []}]": "trailing slash",
	} {
		t.Run(list, func(t *testing.T) {
			t.Parallel()
			r, err := open(t, withAudiences(list)+"- id: other\n")
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Fatalf("got %v, want an error with %q", err, want)
			}
			if c, ok := r.Lookup("x"); ok && (!c.Rejected || c.ScopesFor([]string{"a"}).Allows("admin")) {
				t.Errorf("got the client %+v, want it rejected", c)
			}
		})
	}
}

func TestAudienceScopeWarnings(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string][]string{
		"audiences: [a, b], scopes: ['*']":                                       nil,
		"audiences: [{audience: x://a, scopes: [r, w]}, x://a/], scopes: [w, r]": nil,
		"audiences: [{audience: a, scopes: [read]}, b]":                          {`"b" has no default scope`},
		"audiences: [{audience: a, scopes: []}, {audience: b, scopes: ['b:*']}]": {`"a" has no default scope`, `"b" has no default scope`},
		"audiences: [{audience: a, scopes: [read]}], scopes: [write]":            {"scopes: has no effect"},
	} {
		t.Run(settings, func(t *testing.T) {
			t.Parallel()
			if got := mustOpen(t, "clients: [{id: x, grants: [client_credentials], "+settings+"}]").Warnings(); !slices.EqualFunc(got, want, strings.Contains) {
				t.Errorf("got warnings %q, want %q", got, want)
			}
		})
	}
}

func TestDefaultScopeWarningNeedsGrantWithDefaults(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]bool{
		"grants: [client_credentials]":                     true,
		"grants: [issue], subjects: ['user:*']":            true,
		"grants: [token_exchange], users: [{issuer: idp}]": true,
		"grants: [token_exchange], exchanges: [b]":         false,
		"grants: [issue]":                                  false,
		"grants: [refresh_token], subjects: ['user:*']":    false,
		"introspect: true":                                 false,
	} {
		t.Run(settings, func(t *testing.T) {
			t.Parallel()
			r := mustOpen(t, "issuers: [{name: idp, issuer: 'https://idp'}]\nclients: [{id: x, audiences: [{audience: a, scopes: ['a:*']}], "+settings+"}]")
			if got := strings.Join(r.Warnings(), "\n"); strings.Contains(got, "no default scope") != want {
				t.Errorf("got %q, want the warning = %t", got, want)
			}
		})
	}
}

func TestScopePolicyWithoutAudienceAllowsNothing(t *testing.T) {
	t.Parallel()
	c := newClient(t, clientsfile.Entry{Audiences: []string{"{audience: a, scopes: [read]}", "b"}, Scopes: []string{"read"}})
	if got, err := c.ScopesFor(nil).Scope("read"); !errors.Is(err, clients.ErrScope) {
		t.Errorf("got %q, %v, want ErrScope", got, err)
	}
}

func TestDefaultScopeOfSeveralAudiences(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		a, b, want string
		wantErr    error
	}{
		"shared":                {a: "read, write", b: "send, read", want: "read"},
		"allowed by a wildcard": {a: "'*'", b: "read", want: "read"},
		"no defaults":           {a: "'*'", b: "'*'"},
		"disjoint":              {a: "read, 'x:*'", b: "send, 'x:*'", wantErr: clients.ErrNoCommonScope},
		"one without scopes":    {b: "read", wantErr: clients.ErrNoCommonScope},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newClient(t, clientsfile.Entry{Audiences: []string{"{audience: a, scopes: [" + test.a + "]}", "{audience: b, scopes: [" + test.b + "]}"}})
			if got, err := c.ScopesFor(c.Audiences).Scope(""); got != test.want || !errors.Is(err, test.wantErr) {
				t.Errorf("got %q, %v, want %q, %v", got, err, test.want, test.wantErr)
			}
		})
	}
}

func TestChangedAudienceScopesStopRequestInFlight(t *testing.T) {
	t.Parallel()
	cfg := newConfig(t, withAudiences("[{audience: a, scopes: [read, write]}]"))
	r, err := openStrict(cfg)
	if err != nil {
		t.Fatal(err)
	}
	before, _ := r.Lookup("x")
	testutil.WriteFile(t, cfg.Path, withAudiences("[{audience: a, scopes: [read]}]"))
	if err := r.Reload(); err != nil || r.IsUnchanged(before, nil) {
		t.Errorf("the client counts as unchanged after the reload, which returned %v", err)
	}
}
