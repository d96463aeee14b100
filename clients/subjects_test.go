package clients_test

import (
	"strings"
	"testing"

	"signet/clients"
	"signet/testutil/expect"
)

func TestSubjectsWarning(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]string{
		"grants: [client_credentials]":                              "clients[a].subjects: has no effect",
		"grants: [token_exchange, refresh_token], exchanges: [api]": "clients[a].subjects: does not limit token exchange",
		"grants: [token_exchange, issue], exchanges: [api]":         "",
		"grants: [refresh_token]":                                   "",
	} {
		got := strings.Join(mustOpen(t, "clients: [{id: a, subjects: [user:*], audiences: [api], "+settings+"}]").Warnings(), "\n")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", settings, got, want)
		}
	}
}

func TestSubjectsAreInvalidIfClientOnlyExchanges(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{
		"grants: [token_exchange], exchanges: [api]",
		"grants: [token_exchange], users: [{issuer: idp}]",
		"grants: [token_exchange, client_credentials], exchanges: [api]",
	} {
		t.Run(settings, func(t *testing.T) {
			r, err := clients.Open(newConfig(t, `issuers: [{name: idp, issuer: "https://idp"}]
clients:
  - {id: a, audiences: [api], `+settings+`, subjects: ["user:alice"]}
  - {id: b, audiences: [api], `+settings+`, subjects: []}`))
			if err != nil {
				t.Fatal(err)
			}

			expect.Equal(t, "active clients", r.IDs(), []string{"b"})
			expect.Equal(t, "invalid setting", violations(t, r.Reload())[0].Where, "clients[a].subjects")
		})
	}
}
