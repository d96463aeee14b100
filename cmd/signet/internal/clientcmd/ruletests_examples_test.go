package clientcmd

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/doctest"
)

// These directories of the repository hold the tests of the manual's rules.
const (
	shippedTests = "docs/examples/rule-tests/"
	otherTests   = "cmd/signet/internal/clientcmd/testdata/manual/"
)

// A ruleExample is a text with `assertions` or `users` rules that a reader may copy.
type ruleExample struct {
	file    string
	printed string // a code block, a code span or the whole file
	clients string // the clients file that a reader makes of printed
	issuers string // a second clients file, with the issuers that printed assumes

	tests        []string // paths in the repository
	printedTests []string // code blocks
}

// ruleExamples returns every example that has a rule, by name.
func ruleExamples(t *testing.T) map[string]ruleExample {
	t.Helper()
	examples := workloadExamples(t)
	maps.Copy(examples, userExamples(t))
	maps.Copy(examples, providerExamples(t))

	// The README prints its own tests.
	readme := doctest.Read(t, "README.md")
	tests := slices.DeleteFunc(readme.Blocks("yaml"), func(block string) bool { return !strings.HasPrefix(block, "# tests/") })
	for i, block := range printedRules(readme) {
		examples[fmt.Sprint("README ", i+1)] = ruleExample{file: readme.Name, printed: block, clients: block, printedTests: tests}
	}
	return examples
}

func workloadExamples(t *testing.T) map[string]ruleExample {
	t.Helper()
	const (
		guide     = "docs/integrate/workloads.md"
		reference = "docs/reference/clients-yaml.md"
		orders    = shippedTests + "kubernetes-service-account.yaml"
	)
	pod := blockExample(t, guide, "- id: orders", orders)
	github := blockExample(t, guide, "{name: github,", shippedTests+"github-deploy.yaml")
	gitlab := blockExample(t, guide, "{name: gitlab,", shippedTests+"gitlab-deploy.yaml")
	issuers := pod.issuerEntries() + strings.TrimPrefix(github.issuerEntries(), "# clients.yaml\nissuers:\n")
	cluster := doctest.Replace(t, guide, pod.issuerEntries(), "prod-cluster", "cluster")

	large := doctest.Read(t, "deploy/kubernetes/values/large.yaml")
	help, _ := signet.Run(t, clitest.ExitOK, "client", "add", "--help")
	_, flag, _ := strings.Cut(help, "--assertion '")
	flag, _, _ = strings.Cut(flag, "'")

	return map[string]ruleExample{
		"service account": pod,
		"GitHub Actions":  github,
		"GitLab":          gitlab,
		"AWS":             blockExample(t, guide, "{name: aws,", shippedTests+"aws-role.yaml"),
		"GitLab's tags": spanExample(t, guide, "ref_path: ", shippedTests+"gitlab-release.yaml").
			in(doctest.Replace(t, guide, gitlab.clients, "claims: {", "claims: {%s, ")),
		"wildcards": blockExample(t, guide, "- id: release", shippedTests+"github-release.yaml", shippedTests+"kubernetes-previews.yaml").
			assuming(issuers),
		"shared clients": blockExample(t, guide, "- id: ci", shippedTests+"github-organization.yaml", shippedTests+"kubernetes-namespace.yaml").
			assuming(issuers),
		"clouds":       blockExample(t, "docs/integrate/third-parties.md", "- id: orders", orders).assuming(issuers),
		"sidecar":      blockExample(t, "docs/deploy/kubernetes.md", "assertions:", orders).fromChartValues(),
		"large values": ruleExample{file: large.Name, printed: large.Text, tests: []string{orders}}.fromChartValues(),
		"reference of wildcards": blockExample(t, reference, "preview-*:web", shippedTests+"kubernetes-previews.yaml").
			inClient("previews").assuming(cluster),
		"reference of claims": blockExample(t, reference, "{namespace: batch}", otherTests+"namespace-shop.yaml", otherTests+"namespace-batch.yaml").
			inClient("job").assuming(cluster),
		// The manual includes the help.
		"client add": ruleExample{file: "cmd/signet/internal/clientcmd/add.go", printed: flag, tests: []string{otherTests + "help-batch.yaml"}}.
			in("clients: [{id: batch, assertions: [%s]}]").assuming(cluster),
	}
}

func userExamples(t *testing.T) map[string]ruleExample {
	t.Helper()
	const (
		guide    = "docs/integrate/identity-providers.md"
		exchange = "docs/integrate/token-exchange.md"
		okta     = "https://acme.okta.com"
		reports  = otherTests + "keycloak-service-account.yaml"
	)
	portal := blockExample(t, guide, "- id: portal", shippedTests+"okta-application.yaml")
	keycloak := blockExample(t, guide, "- id: intranet", otherTests+"keycloak-role.yaml", reports)

	return map[string]ruleExample{
		"portal":   portal,
		"Keycloak": keycloak,
		"Keycloak's groups": spanExample(t, guide, "groups: ", otherTests+"keycloak-group.yaml", reports).
			in(doctest.Replace(t, guide, keycloak.clients, "realm_access: {roles: clerk}", "%s")),
		"verified email": spanExample(t, guide, `subject: "okta:{email}"`, otherTests+"verified-email.yaml").
			in(portalFile("okta", okta, "audience: 0oa1portal, %s")),
		"verifies_email": blockExample(t, guide, "verifies_email", otherTests+"verifies-email.yaml").
			in(`%s
clients: [{id: portal, grants: [token_exchange], audiences: [api], users: [{issuer: okta, audience: 0oa1portal, subject: "okta:{email}"}]}]`),
		"may_act": spanExample(t, exchange, "claims: {may_act:", otherTests+"may-act.yaml").
			in(portalFile("okta", okta, "audience: 0oa1portal, %s")).replacing(t, "CLIENT_ID", "0oa1portal"),
		"partner": blockExample(t, exchange, "- id: partner-shop", otherTests+"partner-grant.yaml"),
		"ID-JAG": blockExample(t, exchange, "- id: staff-agent", otherTests+"id-jag.yaml").
			in("clients:\n%s").assuming(portal.issuerEntries()),
	}
}

// providerExamples returns an example for each row of the table of identity providers. A row's
// test is named after its first cell.
func providerExamples(t *testing.T) map[string]ruleExample {
	t.Helper()
	page := doctest.Read(t, "docs/integrate/identity-providers.md")
	row := regexp.MustCompile("(?m)^\\| ([^|]+) \\| `([^`]+)` \\| (?:`([^`]+)`)?[^|]*\\| [^|]+ \\|$")
	fileName := strings.NewReplacer(", ", "-", " ", "-", "'", "")

	examples := map[string]ruleExample{}
	for _, cells := range row.FindAllStringSubmatch(page.Section(t, "Settings for each provider").Text, -1) {
		name, iss := cells[1], cells[2]
		e := ruleExample{file: page.Name, printed: cells[3]}
		switch name {
		case "Okta, ID tokens":
			e.tests = []string{shippedTests + "okta-id-token.yaml"}
			e = e.in(portalFile("okta", iss, "audience: 0oa1portal, %s")).replacing(t, "ACME", "acme", "STAFF", "staff")
		case "Okta, access tokens":
			e.tests = []string{shippedTests + "okta-access-token.yaml"}
			e = e.in(portalFile("okta", iss, `audience: "api://default", %s`)).replacing(t, "ACME", "acme", "STAFF", "staff", "CLIENT_ID", "0oa1portal")
		default:
			e.tests = []string{otherTests + "providers/" + strings.ToLower(fileName.Replace(name)) + ".yaml"}
			e = e.in(portalFile("idp", strings.Replace(iss, "VAULT_ADDR", "https://vault.example.com", 1), "audience: portal, %s"))
		}
		examples["provider "+name] = e
	}

	profile := examples["provider Auth0, access tokens"].replacing(t, "azp:", "client_id:")
	profile.tests = []string{otherTests + "auth0-rfc-9068.yaml"}
	examples["Auth0's RFC 9068 profile"] = profile
	return examples
}

// portalFile returns a clients file with one `users` rule, which has the given settings.
func portalFile(name, iss, settings string) string {
	return fmt.Sprintf(`issuers: [{name: %[1]s, issuer: %[2]q}]
clients:
  - id: portal
    secrets: ["sha256:..."]
    grants: [token_exchange]
    users: [{issuer: %[1]s, %[3]s}]
    audiences: [https://api.example.com]
    scopes: ["orders:read", "orders:write"]
`, name, iss, settings)
}

// blockExample returns the only code block of a page that contains text, as a whole clients file.
func blockExample(t *testing.T, file, text string, tests ...string) ruleExample {
	t.Helper()
	block := doctest.Read(t, file).BlockWith(t, text)
	return ruleExample{file: file, printed: block, clients: block, tests: tests}
}

// spanExample returns the first code span of a page that starts with prefix.
func spanExample(t *testing.T, file, prefix string, tests ...string) ruleExample {
	t.Helper()
	spans := codeSpans(doctest.Read(t, file))
	i := slices.IndexFunc(spans, func(span string) bool { return strings.HasPrefix(span, prefix) })
	if i < 0 {
		t.Fatalf("%s has no code span that starts with %q", file, prefix)
	}
	return ruleExample{file: file, printed: spans[i], tests: tests}
}

// in puts the printed text into a clients file, in place of %s.
func (e ruleExample) in(clientsFile string) ruleExample {
	e.clients = strings.Replace(clientsFile, "%s", e.printed, 1)
	return e
}

// inClient makes the printed settings those of a client.
func (e ruleExample) inClient(id string) ruleExample {
	e.clients = "clients:\n- id: " + id + "\n  " + strings.ReplaceAll(e.printed, "\n", "\n  ")
	return e
}

// fromChartValues takes the clients file from the value `clients` of the printed chart values.
func (e ruleExample) fromChartValues() ruleExample {
	value := regexp.MustCompile(`(?m)^clients:\n(?: .*\n)*`).FindString(e.printed)
	e.clients = strings.TrimPrefix(strings.ReplaceAll(value, "\n  ", "\n"), "clients:\n")
	return e
}

// replacing fills in placeholders with [doctest.Replace].
func (e ruleExample) replacing(t *testing.T, oldnew ...string) ruleExample {
	t.Helper()
	e.clients = doctest.Replace(t, e.file, e.clients, oldnew...)
	return e
}

func (e ruleExample) assuming(issuers string) ruleExample {
	e.issuers = issuers
	return e
}

// issuerEntries returns the clients file without its clients.
func (e ruleExample) issuerEntries() string {
	issuers, _, _ := strings.Cut(e.clients, "clients:\n")
	return issuers
}
