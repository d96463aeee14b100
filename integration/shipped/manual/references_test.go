package manual

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/internal/shellword"
	"signet/testutil"
	"signet/testutil/doctest"
)

// referenceExample matches a block of commands, and the block of output that may follow it.
var referenceExample = regexp.MustCompile("(?s)```sh\n(.*?)```\n(?:\n```(?:json|text)\n(.*?)```)?")

// runReferenceExamples passes each block of commands in a section to run, whose result must
// contain the output that the section shows. Whitespace is ignored, and "..." stands for any text.
func runReferenceExamples(t *testing.T, section doctest.Page, run func(commands string) string) {
	t.Helper()
	compact := func(text string) string { return strings.Join(strings.Fields(text), "") }
	for _, example := range referenceExample.FindAllStringSubmatch(section.Text, -1) {
		commands, shown := example[1], example[2]
		pattern := strings.ReplaceAll(regexp.QuoteMeta(compact(shown)), `\.\.\.`, ".*")
		if got := run(commands); !regexp.MustCompile(pattern).MatchString(compact(got)) {
			t.Errorf("%s: %sgot:\n%s\nwant:\n%s", section.Name, commands, got, shown)
		}
	}
}

// clusterIssuer returns the issuers list to which the rules in reference/clients-yaml.md refer.
func clusterIssuer(jwks string) string {
	return `issuers: [{name: cluster, issuer: "https://kubernetes.default.svc.cluster.local", jwks: ` + jwks + "}]\n"
}

// clientWith returns an entry of the clients list with the given lines.
func clientWith(id, settings string) string {
	return "  - id: " + id + strings.ReplaceAll("\n"+strings.TrimSpace(settings), "\n", "\n    ") + "\n"
}

// TestReferenceRequests pastes the requests of reference/api.md into each shell.
func TestReferenceRequests(t *testing.T) {
	t.Parallel()
	harness.NeedProgram(t, "curl", "curl")
	api := doctest.Read(t, "docs/reference/api.md")
	orders, login := harness.NewClient(t, "orders"), harness.NewClient(t, "login")
	entries := fmt.Sprintf(`
  - {id: orders, secrets: [%q], grants: [client_credentials], audiences: [https://billing.example.com], scopes: ["billing:read"], ttl: 5m}
  - {id: login, secrets: [%q], grants: [issue, refresh_token], subjects: ["user:*"], audiences: [https://api.example.com],
     scopes: ["orders:read"], sessions: own, introspect: true}
`, orders.Hash, login.Hash)
	signet := harness.New(t, &harness.Options{RetryOn503: true, Clients: entries}).Signet(0)
	dir := t.TempDir()

	local := strings.NewReplacer(
		doctest.ExampleIssuer, signet.URL,
		"login:SECRET", "login:"+login.Secret,
		"SECRET", orders.Secret,
		"curl ", "curl -sS --retry 5 ", // a slow Redis causes a 503
	)

	ForEachShell(t, func(t *testing.T, shell []string) {
		for _, title := range api.Topics() {
			runReferenceExamples(t, api.Section(t, title), func(commands string) string {
				token, _ := signet.StartSession(t, login, "user:alice")
				Paste(t, shell, fmt.Sprintf("cd %s\nTOKEN=%s\n{\n%s} >response", shellword.Quote(dir), token, local.Replace(commands)))
				return string(testutil.ReadFile(t, filepath.Join(dir, "response")))
			})
		}
	})
}

// newReferenceSite returns a terminal in a directory that has the complete signet.yaml of
// reference/signet-yaml.md and one client.
func newReferenceSite(t *testing.T) terminal {
	t.Helper()
	config := doctest.Read(t, "docs/reference/signet-yaml.md").Code(t, "signet.yaml", 0, "/etc/signet/credentials/", "")
	entry := clientWith("orders", fmt.Sprintf(`
grants: [client_credentials]
audiences: [https://api.example.com]
scopes: ["orders:read"]
secrets: [%q]`, harness.NewClient(t, "orders").Hash))

	dir := t.TempDir()
	testutil.WriteIn(t, dir, "signet.yaml", config)
	testutil.WriteIn(t, dir, "clients.yaml", "clients:\n"+entry)
	testutil.WriteIn(t, dir, "role_id", "any")
	testutil.WriteIn(t, dir, "secret_id", "any")
	return newTerminal(t, dir)
}

// TestReferenceCommands runs the commands of reference/signet-yaml.md, which need only the two files.
func TestReferenceCommands(t *testing.T) {
	t.Parallel()
	// These sections show the output after an edit.
	edits := map[string]struct {
		file, before, after string
		exitCode            int
	}{
		"Validate the configuration": {"signet.yaml", "tls: {}\n", "tls: {}\ntokens: {ttl: 300}\n", 3},
	}

	page := doctest.Read(t, "docs/reference/signet-yaml.md")

	for _, title := range page.Topics() {
		section := page.Section(t, title)
		if len(section.Blocks("sh")) == 0 {
			continue
		}

		t.Run(title, func(t *testing.T) {
			term := newReferenceSite(t)
			edit, ok := edits[title]
			if ok {
				path := filepath.Join(term.dir, edit.file)
				testutil.WriteFile(t, path, doctest.Replace(t, path, string(testutil.ReadFile(t, path)), edit.before, edit.after))
			}
			runReferenceExamples(t, section, func(commands string) string {
				return term.run(t, fmt.Sprintf("set +e\n(set -e\n%s) 2>&1\ntest $? = %d", commands, edit.exitCode))
			})
		})
	}
}

// Each YAML example in reference/clients-yaml.md is a part of a client's entry.
func TestReferenceClientRulesLoad(t *testing.T) {
	t.Parallel()
	blocks := doctest.Read(t, "docs/reference/clients-yaml.md").Blocks("yaml")
	if len(blocks) == 0 {
		t.Fatal("found no examples")
	}
	_, jwks := harness.NewClusterKey(t)
	term := newReferenceSite(t)
	for _, settings := range blocks {
		for key, value := range map[string]string{
			"grants":    "[client_credentials, issue]",
			"subjects":  "[alice]",
			"audiences": "[https://api.example.com]",
		} {
			if !strings.Contains("\n"+settings, "\n"+key+":") {
				settings += key + ": " + value + "\n"
			}
		}
		testutil.WriteIn(t, term.dir, "clients.yaml", clusterIssuer(jwks)+"clients:\n"+clientWith("orders", settings))
		term.run(t, "signet serve --check")
	}
}

func TestReferenceClaimRulesMatchWorkload(t *testing.T) {
	t.Parallel()
	harness.NeedProgram(t, "curl", "curl")
	key, jwks := harness.NewClusterKey(t)
	rules := doctest.Read(t, "docs/reference/clients-yaml.md").Code(t, "Matching claims", 0)
	entry := clientWith("jobs", rules+"grants: [client_credentials]\naudiences: [https://api.example.com]")
	signet := harness.New(t, &harness.Options{RetryOn503: true, Clients: "\n" + entry + clusterIssuer(jwks)}).Signet(0)

	const request = "curl -sS --retry 5 %s/oauth2/token -d grant_type=urn:ietf:params:oauth:grant-type:jwt-bearer -d assertion=%s"
	got := newTerminal(t, t.TempDir()).run(t, fmt.Sprintf(request, signet.URL, harness.ServiceAccountToken(t, key, signet.URL)))
	if !strings.Contains(got, `"access_token"`) {
		t.Errorf("got %s, want a token", got)
	}
}
