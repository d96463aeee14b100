package clientsfile_test

import (
	"strings"
	"testing"

	"signet/admin/clientsfile"
	"signet/clients"
)

func TestRemove(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ file, want string }{
		"between comments": {
			"# all\nclients:\n  - id: a # first\n\n  # about x\n  - id: x # goes\n    # goes too\n    introspect: true\n    # stays\n\n  - id: b\n",
			"# all\nclients:\n  - id: a # first\n\n  # about x\n    # stays\n\n  - id: b\n",
		},
		"only entry":            {"clients: # all\n  - id: x\n# end\n", "clients: [] # all\n# end\n"},
		"before the issuers":    {"clients:\n- id: x\n  scopes:\n  - a\nissuers: []\n", "clients: []\nissuers: []\n"},
		"CRLF, BOM, no newline": {"\ufeffclients:\r\n- id: a\r\n- id: x", "\ufeffclients:\r\n- id: a\r\n"},
		"dash on its own line":  {"clients:\n-\n  id: x\n-\n  id: a\n", "clients:\n-\n  id: a\n"},
		"block scalar":          {"clients:\n- id: x\n  ring: |\n    - id: a\n    # text\n- id: a\n", "clients:\n- id: a\n"},
		"ID as a prefix":        {"clients: [{id: xy}, {id: x}, {id: yx}]", "clients: [{id: xy}, {id: yx}]"},
		"first in brackets":     {"clients: [{id: x}, {id: a}]", "clients: [{id: a}]"},
		"last in brackets":      {"clients: [ {id: a}, {id: x} ] # all", "clients: [ {id: a} ] # all"},
		"only one in brackets":  {"clients: [\n  {id: x},\n]\n", "clients: []\n"},
		"comment in brackets":   {"clients: [ # all\n  {id: x}\n]\n", "clients: [ # all\n]\n"},
		"leading commas":        {"clients:\n  [ {id: a}\n  , {id: x}\n  , {id: b}\n  ]\n", "clients:\n  [ {id: a}\n  , {id: b}\n  ]\n"},
		"JSON": {
			"{\"clients\": [\n  {\n    \"id\": \"a\"\n  },\n  {\n    \"id\": \"x\"\n  }\n]}\n",
			"{\"clients\": [\n  {\n    \"id\": \"a\"\n  }\n]}\n",
		},
		"invalid entries":   {"clients:\n- id: x\n  typo:\n- id: a\n  ttl: 3\n", "clients:\n- id: a\n  ttl: 3\n"},
		"user of an anchor": {"clients:\n- {id: a, scopes: &s [r]}\n- id: x\n  scopes: *s\n", "clients:\n- {id: a, scopes: &s [r]}\n"},
		"user of a mapping": {"%YAML 1.2\n---\nclients:\n- {id: a, own_claims: &m {t: v}}\n- id: x\n  own_claims: *m\n", "%YAML 1.2\n---\nclients:\n- {id: a, own_claims: &m {t: v}}\n"},
		"unused anchor":     {"clients:\n- {id: x, scopes: &s [r]}\n- id: a\n", "clients:\n- id: a\n"},
	} {
		if got, _, err := clientsfile.Remove(nil, "clients.yaml", c.file, "x"); err != nil || got != c.want {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, c.want)
		}
	}
}

func TestRemoveFails(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ file, want, lines string }{
		"anchor in use":           {"clients:\n- id: x\n  scopes: &s [r]\n- {id: a, scopes: *s}\n", "alias", "lines 2 to 3"},
		"mapping in use":          {"clients:\n- id: x\n  own_claims: &m\n    t: v\n- {id: a, own_claims: *m}\n", "alias", "lines 2 to 4"},
		"anchor used by issuer":   {"clients: [{id: x, ring: &n ci}]\nissuers: [{name: *n, issuer: 'https://ci'}]\n", "alias", "line 1"},
		"anchor that hides one":   {"clients:\n- {id: a, scopes: &s [admin]}\n- {id: x, scopes: &s [r]}\n- {id: b, scopes: *s}\n", "alias", "line 3"},
		"comment would turn text": {"clients:\n- id: a\n  ring: |\n    r\n- id: x\n    # note\n", "another part", "line 5"},
		"two entries":             {"clients:\n- id: x\n- id: a\n- id: x\n  dpop: true\n", "2 entries", "line 2 and lines 4 to 5"},
		"invalid YAML":            {"clients:\n- id: x\n- id: [\n", "invalid YAML", ""},
		"no such client":          {"clients: [{id: a}]", "cannot locate", ""},
	} {
		if got, _, err := clientsfile.Remove(nil, "clients.yaml", c.file, "x"); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %q, %v, want an error with %q", name, got, err, c.want)
		}
		if got := clientsfile.EntryLines(nil, c.file, "x"); got != c.lines {
			t.Errorf("%s: got %q, want %q", name, got, c.lines)
		}
	}
}

// Removing a client from a valid file must leave a valid file without that client.
func FuzzRemove(f *testing.F) {
	for _, text := range []string{
		"clients:\n  - id: a # 1\n  - id: x\n    scopes: &s\n    - >-\n      r\n  - id: b\n", "clients: [{id: x}]",
		"clients: [\r\n {id: a} # 1\r\n ,{id: x}, # 2\r\n]", "{\"clients\": [{\"id\": \"x\"}, {\"id\": \"\\u0061\"}]}",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		edited, _, err := clientsfile.Remove(nil, "clients.yaml", text, "x")
		if err != nil || len(clients.ParseDocument("clients.yaml", text).Violations) > 0 {
			return
		}
		after := clients.ParseDocument("clients.yaml", edited)
		if len(after.Violations) > 0 {
			t.Errorf("%q became %q, which is invalid: %v", text, edited, after.Violations)
		}
		if after.Defines("x") {
			t.Errorf("%q became %q, which still defines x", text, edited)
		}
		if isJSON(text) && !isJSON(edited) {
			t.Errorf("%q became %q, which is not JSON", text, edited)
		}
	})
}
