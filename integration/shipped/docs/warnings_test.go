package docs_test

import (
	"strings"
	"testing"

	"signet/testutil/doctest"
)

// TestManualKeepsSafetyAdvice guards settings and warnings without which a reader would lose
// access or grant too much. It checks only the text, and runs none of the programs concerned.
func TestManualKeepsSafetyAdvice(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		page, section string
		want          []string
	}{
		{"recipes/agents.md", "Connect the agent", []string{"expectedIssuer:", "issuer="}},
		{"recipes/agents.md", "Verify tokens in the MCP server", []string{"401", "scopes_supported"}},
		{"getting-tokens.md", "Kafka", []string{
			"sasl.oauthbearer.expected.issuer",
			`oauth.check.access.token.type="false" oauth.check.audience="true" oauth.client.id=`,
		}},
		{"recipes/gateways.md", "External authorization", []string{"answer 200 by itself"}},
		{"proxies.md", "Proxies that answer 200 by themselves", []string{"disableHTTP2"}},
		{"recipes/gateways.md", "Require a scope for each route", []string{"open to everyone"}},
		{"upgrading-reference.md", "Files that you copied", []string{"keepalive off"}},
		{"security.md", "Standards conformance", []string{"nonce"}},
		{"incidents.md", "Signing key compromise", []string{"--rotate", "every newer version", "/status"}},
		{"incidents.md", "Prepare for an incident", []string{"read back each result"}},
		{"incidents.md", "Stolen Vault credentials or compromised host", []string{
			"child tokens", "list --keeper", "cannot attribute", "outlive an expired SecretID",
			"(#compromised-workload-ca-or-identity-provider)", "`jwts`",
		}},
		{"incidents.md", "Compromised workload, CA or identity provider", []string{"no longer lists the key", "restart the replicas", "copied claim", "withdraws nothing"}},
		{"incidents.md", "Leaked client secret", []string{"withdraws nothing"}},
		{"incidents.md", "Offboarding", []string{"`jwts`"}},
		{"vault-reference.md", "Rotate the refresh token MAC key", []string{"`name`", "`refresh.mac_key`", "`vault.transit_mount`"}},
		{"sessions.md", "How changes to a client affect its sessions", []string{"only to new sessions", "`absolute: 12h`"}},
	} {
		t.Run(c.section, func(t *testing.T) {
			t.Parallel()
			text := doctest.Read(t, "docs/"+c.page).Section(t, c.section).Text
			for _, want := range c.want {
				if !strings.Contains(text, want) {
					t.Errorf("%s no longer says %q in this section", c.page, want)
				}
			}
		})
	}
}
