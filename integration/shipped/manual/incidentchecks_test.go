package manual

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

const clientsAnchor = "check-that-clients-get-tokens"

// readIncidents returns the incident pages as one, because their procedures continue in each other.
func readIncidents(t *testing.T) doctest.Page {
	t.Helper()
	all := doctest.Page{Name: "the incident pages"}
	for _, path := range []string{
		"docs/incidents/README.md",
		"docs/incidents/signing-keys.md",
		"docs/incidents/vault-credentials.md",
		"docs/incidents/clients-and-users.md",
	} {
		all.Text += doctest.Read(t, path).Text + "\n"
	}
	return all
}

// checkClientsGetTokens follows a procedure's link to the check that all procedures share.
func checkClientsGetTokens(t *testing.T, procedure doctest.Page, term terminal, issuer string, client harness.Client) {
	t.Helper()
	wantText(t, procedure.Name, procedure.Text, "#"+clientsAnchor+")")

	check := doctest.Read(t, "docs/incidents/README.md").WithIssuer(issuer).Section(t, "Check that clients get tokens")
	testutil.WriteIn(t, term.dir, "secret", client.Secret+"\n")
	check.WantSamples(t, term.awaitOutput(t, check.BlockWith(t, "signet token", "orders", client.ID), "exit code 0"))
}

func (in *incident) checkClients(t *testing.T, procedure doctest.Page) {
	t.Helper()
	checkClientsGetTokens(t, procedure, in.term, in.host.URL, in.Demo)
}

// checkKeyGone runs the check in "Signing key compromise" for the key that signed a token.
func (in *incident) checkKeyGone(t *testing.T, token string) {
	t.Helper()
	in.awaitNewKey(t, token)
	kid := harness.KID(t, token)

	out := in.asKeyOperator(t).run(t, in.page.WithIssuer(in.host.URL).Section(t, compromiseSection).BlockWith(t, "jwks.json"))

	if !regexp.MustCompile(`(?m)` + kid + ` .* gone$`).MatchString(out) {
		t.Errorf("%s is not listed as gone:\n%s", kid, out)
	}
	wantNoText(t, "the JWKS", out, `"kid":"`+kid)
}

// checkToken waits until the check of a stolen token has the given result.
func (in *incident) checkToken(t *testing.T, token, result string) {
	t.Helper()
	check := in.page.WithIssuer(in.host.URL).Section(t, stolenTokenSection).BlockWith(t, "token check")
	in.term.awaitOutput(t, "TOKEN="+token+"\n"+check, "Result: "+result)
}

// awaitOutput repeats commands until their output contains want, because a replica takes a moment
// to notice a change. It returns that output, which includes stderr and ends with "exit code N".
func (term terminal) awaitOutput(t *testing.T, commands, want string) (out string) {
	t.Helper()
	defer func() {
		if !strings.Contains(out, want) {
			t.Logf("%s%s", commands, out)
		}
	}()

	harness.Eventually(t, time.Minute, "the commands print "+want, func() bool {
		out = term.run(t, "exec 2>&1; set +e\n"+commands+"\necho exit code $?")
		return strings.Contains(out, want)
	})
	return out
}

// inlineCommand returns the first code span in a page's prose that starts with prefix, apart from sudo.
func inlineCommand(t *testing.T, page doctest.Page, prefix string) string {
	t.Helper()
	match := regexp.MustCompile("`((?:sudo -E )?" + regexp.QuoteMeta(prefix) + "[^`]*)`").FindStringSubmatch(page.Prose())
	if match == nil {
		t.Fatalf("%s has no command that starts with %q", page.Name, prefix)
	}
	return match[1]
}

func wantText(t *testing.T, name, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("%s lacks %q:\n%s", name, want, got)
	}
}

func wantNoText(t *testing.T, name, got, unwanted string) {
	t.Helper()
	if strings.Contains(got, unwanted) {
		t.Errorf("%s still has %q:\n%s", name, unwanted, got)
	}
}
