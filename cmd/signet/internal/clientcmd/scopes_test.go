package clientcmd

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"signet/admin/clientaccess"
	"signet/cmd/signet/internal/clitest"
)

func twoAPIs(stock, billing string) tree {
	return oneClient("grants: [client_credentials], audiences: [{audience: stock, scopes: [" + stock + "]}, {audience: billing, scopes: [" + billing + "]}]")
}

func TestAccessShowsScopesWithAudiences(t *testing.T) {
	t.Parallel()
	config := twoAPIs("read, write", "read").write(t)
	for command, want := range map[string]string{
		"access":                    "app - itself billing stock read at billing, read at stock, write at stock -\n",
		"access --audience billing": "app - itself billing read -\n",
		"show app":                  "stock\nscopes read at billing\nscopes read at stock\nscopes write at stock\n",
	} {
		clitest.WantContains(t, runClient(t, clitest.ExitOK, append(strings.Fields(command), "--config", config)...), want)
	}
	stdout, _ := signet.Run(t, clitest.ExitOK, "client", "access", "-o", "json", "--config", config)
	var view struct {
		Clients []struct{ Tokens []clientaccess.Token }
	}
	if err := json.Unmarshal([]byte(stdout), &view); err != nil {
		t.Fatal(err)
	}
	const want = "[{client_credentials itself itself [stock] [read write]} {client_credentials itself itself [billing] [read]}]"
	if got := fmt.Sprint(view.Clients[0].Tokens); got != want {
		t.Errorf("got tokens %s, want %s", got, want)
	}
}

func TestDiffShowsScopesWithAudiences(t *testing.T) {
	t.Parallel()
	plain := oneClient("grants: [client_credentials], audiences: [stock, billing], scopes: [read, write]")
	own := twoAPIs("read, write", "read")
	for name, c := range map[string]struct {
		before, after tree
		want          string
	}{
		"a scope moves":      {own, twoAPIs("read", "read, write"), "- scopes write at stock\n+ scopes write at billing\n"},
		"a scope spreads":    {own, plain, "+ scopes write\n"},
		"equivalent rewrite": {plain, twoAPIs("read, write", "write, read"), "No change in access."},
		"a default is lost":  {own, twoAPIs("read, write", "'*'"), "- default_scope read at billing\n+ default_scope (none) at billing\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			clitest.WantContains(t, runClient(t, clitest.ExitOK, "diff", c.before.write(t), c.after.write(t)), c.want)
		})
	}
}

func TestAudienceFlagTakesMapping(t *testing.T) {
	t.Parallel()
	const mapping = `audiences: [{audience: "urn:a", scopes: [read, "urn:b"]}]`

	for flag, c := range map[string]struct {
		code int
		want string
	}{
		"{audience: urn:a, scopes: [read, urn:b]}":       {clitest.ExitOK, mapping},
		" { scopes: [read,urn:b], audience: urn:a }":     {clitest.ExitOK, mapping},
		`{"audience":"urn:a","scopes":["read","urn:b"]}`: {clitest.ExitOK, mapping},
		"{0b1c-22}":                    {clitest.ExitOK, `audiences: ["{0b1c-22}"]`},
		"{scopes}":                     {clitest.ExitOK, `audiences: ["{scopes}"]`},
		"{audience: a}":                {clitest.ExitUsage, "scopes: is missing"},
		`{"audience":"a"}`:             {clitest.ExitUsage, "scopes: is missing"},
		"{audience: a, scope: [read]}": {clitest.ExitUsage, "unknown key"},
		"{audience:a,scopes:[read]}":   {clitest.ExitUsage, "use a mapping such as"},
		"{audience: a, scopes: [read]": {clitest.ExitUsage, "use a mapping such as"},
	} {
		t.Run(flag, func(t *testing.T) {
			t.Parallel()
			got := runClient(t, c.code, "new", "--id", "x", "--audience", flag)
			clitest.WantContains(t, got, c.want)
			wantAbsent(t, got, "warning")
		})
	}
}

func TestNewClientSaysWhereScopesApply(t *testing.T) {
	t.Parallel()
	create := func(flags ...string) string {
		return runClient(t, clitest.ExitOK, append([]string{"new", "--id", "x", "--audience", "b"}, flags...)...)
	}
	wantAbsent(t, create("--scope", "read")+create("--audience", "a"), "--scope")

	got := create("--scope", "*:read", "--audience", "a", "--scope", "write")
	example := regexp.MustCompile(`note: every --scope applies at each of the audiences b, a; .* --audience '(.*)'\n`).FindStringSubmatch(got)
	if example == nil {
		t.Fatalf("no note with an example:\n%s", got)
	}
	got = runClient(t, clitest.ExitOK, "new", "--id", "x", "--audience", example[1], "--audience", "a", "--scope", "write")
	clitest.WantContains(t, got, `[{audience: b, scopes: ["*:read"]}, a]`, "note: --scope does not apply at an audience that has its own")
	wantAbsent(t, got, "every --scope")
}

func TestOwnScopesAreNotSuggestedForSessions(t *testing.T) {
	t.Parallel()
	const mapping, caution = "{audience: a, scopes: [read]}", "a session that covers several audiences"
	create := func(grant string, flags ...string) string {
		return runClient(t, clitest.ExitOK, append([]string{"new", "--id", "x", "--grant", "issue", "--subject", "user:*", "--grant", grant}, flags...)...)
	}
	got := create("refresh_token", "--audience", "a", "--audience", "b", "--scope", "read")
	clitest.WantContains(t, got, "every --scope applies at each of the audiences a, b\n")
	wantAbsent(t, got, caution)

	clitest.WantContains(t, create("refresh_token", "--audience", mapping, "--audience", "b"), caution)
	wantAbsent(t, create("refresh_token", "--audience", mapping), caution)
	wantAbsent(t, create("client_credentials", "--audience", mapping, "--audience", "b"), caution)
}

func TestEditsKeepAudienceScopes(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"flow":  "clients:\n  - {id: app, secrets: [], audiences: [{audience: a, scopes: [read]}, b], scopes: [write]}\n",
		"block": "clients:\n- audiences:\n  - audience: a\n    scopes:\n    - read\n  - b\n  id: app\n  scopes:\n  - write\n  secrets: []\n",
		"JSON":  `{"clients":[{"id":"app","secrets":[],"audiences":[{"audience":"a","scopes":["read"]},"b"],"scopes":["write"]}]}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := oneClient("").with(shopFile, text).write(t)
			run := func(args ...string) string { return runClient(t, clitest.ExitOK, append(args, "--config", config)...) }
			run("secret", "app")
			run("add", "other", "--file", filepath.Join(filepath.Dir(config), shopFile), "--audience", "{audience: a, scopes: [send]}", "--audience", "b")
			clitest.WantContains(t, run("access"), " a b read at a, write at b -\n", " a b send at a -\n")
		})
	}
}

// tenAudiences writes a configuration of n clients that have other scopes at each of ten audiences.
func tenAudiences(tb testing.TB, n int, scope string) string {
	tb.Helper()
	files := oneClient("")
	for team := range 10 {
		var text strings.Builder
		for i := range n / 10 {
			fmt.Fprintf(&text, "- id: t%dc%d\n  grants: [client_credentials]\n  audiences:\n", team, i)
			for a := range 10 {
				fmt.Fprintf(&text, "  - {audience: api%d, scopes: [%s, s%[1]d]}\n", i+a, scope)
			}
		}
		files[fmt.Sprintf("clients/%d.yaml", team)] = "clients:\n" + text.String()
	}
	return files.write(tb)
}
