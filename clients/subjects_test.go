package clients_test

import (
	"strings"
	"testing"
)

func TestSubjectsWarning(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]string{
		"grants: [client_credentials]":                              "clients[a].subjects: has no effect",
		"grants: [token_exchange], exchanges: [api]":                "clients[a].subjects: has no effect",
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
