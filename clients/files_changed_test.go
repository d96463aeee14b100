package clients_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"signet/clients"
	"signet/testutil"
)

func TestLoadResultNamesChangedClients(t *testing.T) {
	t.Parallel()
	const (
		issuer = "issuers: [{name: idp, issuer: 'https://idp.example.com', jwks: {url: 'https://idp.example.com/keys'}}]\n"
		portal = "  - {id: portal, grants: [token_exchange], audiences: [api], users: [{issuer: idp, audience: portal}]}\n"
		none   = "{[] [] []}" // added, edited and removed
		edited = "  - {id: b, introspect: true, audiences: [api]}\n"
	)
	dir := t.TempDir()
	write := func(name, text string) { testutil.WriteFile(t, filepath.Join(dir, name), text) }
	write("1.yaml", issuer+"clients:\n"+portal+"  - id: a\n  - id: b\n")
	var changed []string
	f := newFixture(t, dir, func(c *clients.Config) {
		c.OnLoad = func(l clients.LoadResult) { changed = append(changed, fmt.Sprint(l.Changed)) }
	})
	if !slices.Equal(changed, []string{none}) || !f.hasClient("portal")() {
		t.Fatalf("at startup: got %q, want one valid file and no names:\n%s", changed, f.log)
	}
	reload := func(step string, want ...string) {
		t.Helper()
		changed = nil
		_ = f.Reload() // one step is invalid on purpose
		if !slices.Equal(changed, want) {
			t.Errorf("%s: got %q, want %q", step, changed, want)
		}
	}

	write("1.yaml", issuer+"clients:\n  - id: d\n  - id: c\n"+edited+portal)
	reload("all verbs, and an entry that only moved", "{[c d] [b] [a]}")
	write("1.yaml", "# a comment\n"+issuer+"clients:\n  - id: d\n  - id: c\n"+edited+portal)
	reload("comment", none)
	write("1.yaml", strings.Replace(issuer, "/keys", "/other", 1)+"clients:\n"+edited+portal)
	write("2.yaml", "clients:\n  - id: c\n  - id: e\n")
	reload("an issuer, and a move to another file", "{[e] [portal] [d]}", none)
	write("2.yaml", "clients:\n  - id: c\n  - {id: f, grants: [wrong]}\n")
	reload("partly rejected", "{[] [] [e]}")
	if err := os.Remove(filepath.Join(dir, "2.yaml")); err != nil {
		t.Fatal(err)
	}
	reload("removed file", "{[] [] [c]}")

	var many []string
	for i := range 23 {
		many = append(many, fmt.Sprint("x", 10+i))
	}
	write("3.yaml", "clients:\n  - id: "+strings.Join(many, "\n  - id: "))
	reload("many", fmt.Sprint(clients.Changes{Added: many}))
}
