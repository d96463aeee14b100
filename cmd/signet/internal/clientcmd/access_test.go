package clientcmd

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/clients"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/pemtest"
)

// A tree maps the paths of a configuration's files to their contents.
type tree map[string]string

const (
	shopFile, issuersFile = "clients/shop.yaml", "clients/issuers.yaml"

	adminEntry = "  - {id: admin, sessions: all, introspect: true, audiences: ['https://pay']}\n"
)

func newTree(t *testing.T) tree {
	t.Helper()
	return tree{
		"signet.yaml":        clitest.ValidConfig + "clients: {file: clients}\njwts: [{name: bot, key: bot, claims: {aud: [store]}}, {name: app, key: app, claims: {aud: okta}}]\n",
		"clients/ca.pem":     pemtest.NewCA(t).PEM(),
		"clients/idp-ca.pem": pemtest.NewCA(t).PEM(),
		"clients/key.pem":    newPublicKey(t),
		"clients/ci.pem":     newPublicKey(t),
		issuersFile: `issuers:
  - {name: ci, issuer: "https://gitlab.com", jwks: {file: ci.pem}}
  - {name: idp, issuer: "https://idp", jwks: {ca_cert: idp-ca.pem}}
  - {name: cluster, issuer: "https://k8s", jwks: {url: "https://k8s/keys", ca_cert: /no/such/ca.pem, token_file: ../token}}
`,
		shopFile: `clients:
  - {id: orders, secrets: ["` + clients.Hash("a") + `"], grants: [client_credentials], audiences: &apis ["https://pay", mail], scopes: [read, write], dpop: true}
  - {id: login, keys: {file: key.pem}, grants: [issue, refresh_token], subjects: ["user:*"], audiences: *apis, ttl: 5m}
  - {id: deploy, assertions: [{issuer: ci, claims: {project_id: "1", ref_path: main}}, {issuer: cluster, subject: job}], jwts: [bot, app]}
  - id: portal
    certificates: [{ca_cert: ca.pem, dns: portal}]
    grants: [token_exchange, refresh_token]
    users: [{issuer: idp}, {issuer: idp, subject: "mail:{email}"}]
    audiences: [mail]
` + adminEntry,
	}
}

func newPublicKey(t *testing.T) string {
	t.Helper()
	return pemtest.Public(t, pemtest.NewCA(t).Chain[0].PublicKey)
}

// with returns a copy of the tree in which a file has the given contents.
func (files tree) with(name, text string) tree {
	files = maps.Clone(files)
	files[name] = text
	return files
}

func (files tree) edit(t *testing.T, name string, oldnew ...string) tree {
	t.Helper()
	return files.with(name, doctest.Replace(t, name, files[name], oldnew...))
}

// write stores the tree in a new directory and returns the path of its signet.yaml.
func (files tree) write(tb testing.TB) string {
	tb.Helper()
	dir := tb.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "clients"), 0o700); err != nil {
		tb.Fatal(err)
	}
	for name, text := range files {
		testutil.WriteIn(tb, dir, name, text)
	}
	return filepath.Join(dir, "signet.yaml")
}

var padding = regexp.MustCompile(` {2,}`)

// runClient runs a client command and returns all its output without the padding of tables.
func runClient(t *testing.T, wantCode int, args ...string) string {
	t.Helper()
	stdout, stderr := signet.Run(t, wantCode, append([]string{"client"}, args...)...)
	return padding.ReplaceAllString(stdout+stderr, " ")
}

func wantAbsent(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(text, part) {
			t.Errorf("output contains %q:\n%s", part, text)
		}
	}
}

func TestAccess(t *testing.T) {
	t.Parallel()
	config := newTree(t).with("clients/copy.yaml", "clients:\n"+adminEntry).write(t)

	for flags, want := range map[string][]string{
		"": {
			"OTHER\nadmin - - https://pay - introspect, all sessions\ndeploy ",
			"orders sha256:ype itself https://pay mail read write -\n",
			"any user matching user:*, users with a session", "users with a token from https://idp (any token),",
		},
		"--audience https://pay/":        {"orders sha256:ype itself https://pay read write -\n"},
		"--audience store":               {`deploy workload of ci (project_id="1", ref_path="main"), workload of cluster (sub="job") itself as bot store - -`},
		"--client orders":                {"default_audience https://pay\ndefault_scope read write\n", "file shop.yaml:2\n", "secrets sha256:ype\n", "ttl 5m\n", "ring signet-es256 (ES256)\n", "binding DPoP\n"},
		"--client login":                 {"absolute 720h\nidle 168h\ngrace 30s\n", "keys.audience the issuer URL\n"},
		"--client portal":                {"typ at+jwt\nabsolute 12h for federated users\nidle", "keys from discovery (not read), CA ", "(unusable without listen.mtls); CA "},
		"--client deploy":                {`sub="job" from https://k8s; aud https://tokens.example.com; keys at https://k8s/keys (not read), token_file ../token (not read), ca_cert /no/such/ca.pem (not read)`},
		"--audience pay":                 {`no client can obtain a token for "pay"`},
		"--audience mail --client admin": {`client admin cannot obtain a token for "mail"`},
		"-o json":                        {`"sha256:ype"`},
	} {
		got := runClient(t, clitest.ExitOK, append([]string{"access", "--config", config}, strings.Fields(flags)...)...)
		clitest.WantContains(t, got, want...)
		wantAbsent(t, got, "sha256:ypeB")
	}

	clitest.WantContains(t, runClient(t, clitest.ExitFailed, "access", "--config", config, "--client", "nobody"), `has no client "nobody"`)
	runClient(t, clitest.ExitUsage, "access", "--config", config, "--audience", "")
}

func TestShowEqualsAccessForOneClient(t *testing.T) {
	t.Parallel()
	valid := newTree(t)
	for name, c := range map[string]struct {
		files     tree
		arguments string
		code      int
	}{
		"table":          {valid, "orders", clitest.ExitOK},
		"JSON":           {valid, "portal -o json", clitest.ExitOK},
		"unknown client": {valid, "nobody", clitest.ExitFailed},
		"rejected entry": {valid.edit(t, shopFile, "dpop:", "dpopp:"), "orders", clitest.ExitFound},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			arguments := append(strings.Fields(c.arguments), "--config", c.files.write(t))
			got := runClient(t, c.code, append([]string{"show"}, arguments...)...)
			if want := runClient(t, c.code, append([]string{"access", "--client"}, arguments...)...); got != want {
				t.Errorf("got:\n%s\nwant:\n%s", got, want)
			}
		})
	}
}

func TestShowNeedsOneClient(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{"none": {"show"}, "empty": {"show", ""}, "two": {"show", "orders", "login"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			clitest.WantContains(t, runClient(t, clitest.ExitUsage, args...), "give one client ID")
		})
	}
}

func TestAccessByAudience(t *testing.T) {
	t.Parallel()
	config := newTree(t).write(t)
	for audience, want := range map[string]string{
		"https://pay/":   "[{login [{issue users} {refresh_token users}]} {orders [{client_credentials itself}]}]",
		"https://pay/v2": "[]",
		"store":          "[{deploy [{jwt itself}]}]",
		"okta":           "[{deploy [{jwt itself}]}]",
	} {
		stdout, _ := signet.Run(t, clitest.ExitOK, "client", "access", "--config", config, "--audience", audience, "-o", "json")
		var view struct {
			Clients []struct {
				ID     string
				Tokens []struct{ Grant, For string }
			}
		}
		if err := json.Unmarshal([]byte(stdout), &view); err != nil || fmt.Sprint(view.Clients) != want {
			t.Errorf("%s: got %v, %v; want %s", audience, view.Clients, err, want)
		}
	}
}

func TestAccessShowsWhichUsersAreAdmitted(t *testing.T) {
	t.Parallel()
	const treasury, audit = "{issuer: idp, claims: {groups: treasury}}", "{issuer: idp, claims: {groups: audit}}"
	for name, c := range map[string]struct{ rules, want string }{
		"all users":     {"{issuer: idp}", `https://idp (any token)`},
		"one group":     {treasury, `https://idp (groups="treasury")`},
		"two claims":    {"{issuer: idp, claims: {tid: x, groups: treasury}}", `https://idp (groups="treasury", tid="x")`},
		"two rules":     {treasury + ", " + audit, `https://idp (groups="audit" or groups="treasury")`},
		"a wider rule":  {treasury + ", {issuer: idp}", `https://idp (any token or groups="treasury")`},
		"two providers": {"{issuer: partner}, " + treasury, `https://idp (groups="treasury") or https://partner (any token)`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			entry := "clients: [{id: portal, grants: [token_exchange], audiences: [bank], users: [" + c.rules + "]}]"
			files := newTree(t).with(shopFile, entry).edit(t, issuersFile, "issuers:\n", "issuers:\n  - {name: partner, issuer: 'https://partner'}\n")
			args := []string{"access", "--audience", "bank", "--config", files.write(t)}
			want := "users with a token from " + c.want

			clitest.WantContains(t, runClient(t, clitest.ExitOK, args...), want+" bank ")
			clitest.WantContains(t, runClient(t, clitest.ExitOK, append(args, "--client", "portal")...), want+" (token_exchange)\n")
			clitest.WantContains(t, runClient(t, clitest.ExitOK, append(args, "-o", "json")...), fmt.Sprintf(`"subject": %q`, want))
		})
	}
}

func TestAccessWithUnusualFiles(t *testing.T) {
	t.Parallel()
	base := newTree(t)
	secret, _ := clients.NewSecret()
	invalid := base.edit(t, shopFile, "dpop:", "dpopp:")

	for name, c := range map[string]struct {
		files       tree
		flags, want string
		code        int
	}{
		"rejected entry":         {invalid, "--audience other", "orders (rejected) unknown", clitest.ExitFound},
		"details of it":          {invalid, "--client orders", "shop.yaml:2 (rejected)", clitest.ExitFound},
		"possibly hidden client": {invalid, "--client nobody", "may allow more", clitest.ExitFound},
		"rejected issuer":        {base.with("clients/ci.pem", ""), "--client deploy", "from issuer ci (rejected)\n", clitest.ExitFound},
		"invalid signet.yaml":    {base.with("signet.yaml", "a: b"), "", "rejected: signet.yaml:1", clitest.ExitFound},
		"secret as an ID":        {invalid.edit(t, shopFile, "orders", secret), "-o json", `"rejected": true`, clitest.ExitFound},
		"control characters":     {base.with("clients/\x1b[2J.yaml", "clients: [{id: x, a: b}]"), "--client x", "?[2J.yaml", clitest.ExitFound},
		"unset issuer":           {base.edit(t, "signet.yaml", "https://tokens.example.com", "{env: T_UNSET}"), "--client deploy", "T_UNSET is not set", clitest.ExitOK},
		"rule without an owner":  {base.edit(t, shopFile, `project_id: "1", `, ""), "", "another GitLab.com customer", clitest.ExitFound},
		"host-only CA":           {base.edit(t, shopFile, "ca.pem", "/no/such.pem"), "--client portal", "ca_cert /no/such.pem (not read)", clitest.ExitOK},
		"host-only keys":         {base.edit(t, shopFile, "key.pem", "/no/such.pem"), "", "login keys (not read) any user", clitest.ExitOK},
		"host-only issuer keys":  {base.edit(t, issuersFile, "ci.pem", "/no/such.pem"), "--client deploy", "keys in /no/such.pem (not read)", clitest.ExitOK},
		"missing relative CA":    {base.edit(t, shopFile, "ca.pem", "such.pem"), "", "portal (rejected)", clitest.ExitFound},
		"missing relative keys":  {base.edit(t, shopFile, "key.pem", "such.pem"), "", "login (rejected)", clitest.ExitFound},
		"invalid absolute CA":    {base.edit(t, shopFile, "ca.pem", "/dev/null"), "", "portal (rejected)", clitest.ExitFound},
		"no clients":             {base.with(shopFile, "clients: []"), "", "there are no clients", clitest.ExitOK},
		"no audience":            {base.with(shopFile, "clients: [{id: x, grants: [refresh_token], subjects: [a]}]"), "", "x - - - - -", clitest.ExitOK},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := runClient(t, c.code, slices.Concat([]string{"access", "--config", c.files.write(t)}, strings.Fields(c.flags))...)
			clitest.WantContains(t, got, c.want)
			wantAbsent(t, got, secret, "\x1b", "no client can")
		})
	}
}

func TestAccessShowsTokenLimit(t *testing.T) {
	t.Parallel()
	const settings = "grants: [client_credentials], audiences: [api]"
	f := newClientsFixture(t, map[string]string{"shop.yaml": "clients: [{id: a, " + settings + ", tokens_per_minute: 600}, {id: b, " + settings + "}, {id: c}]"})
	out := f.run(t, clitest.ExitOK, "access")
	if !strings.Contains(out, "600 tokens per minute") || strings.Count(out, "per minute") != 1 {
		t.Errorf("want the limit of client a only:\n%s", out)
	}
}
