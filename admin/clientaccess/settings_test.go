package clientaccess

import (
	"fmt"
	"log/slog"
	"testing"

	"signet/clients"
	"signet/config"
	"signet/testutil"
)

func TestCompareShowsRateLimit(t *testing.T) {
	t.Parallel()
	type side struct{ tokens, entry string }

	view := func(s side) *View {
		cfg, err := config.Parse("signet.yaml", []byte(`issuer: https://tokens.example.com
vault: {address: "https://vault.example.com", auth: {method: token, token: {file: token}}}
rings: [{name: main}]
redis: {tls: {}}
tokens: {`+s.tokens+`}`))
		if err != nil {
			t.Fatal(err)
		}
		path := testutil.TempFile(t, "clients.yaml", `clients:
- {id: admin, sessions: all}
- {id: orders, grants: [client_credentials], audiences: [api]`+s.entry+`}`)

		registry, err := clients.Open(clients.Config{Path: path, Logger: slog.New(slog.DiscardHandler)})
		if err != nil || registry.Errors() != nil {
			t.Fatal(err, registry.Errors())
		}
		return New(cfg, registry)
	}

	for name, c := range map[string]struct {
		before, after side
		want          string
	}{
		"default added":  {side{}, side{tokens: "per_minute: 600"}, "orders [unlimited] [600]"},
		"limit removed":  {side{entry: ", tokens_per_minute: 60"}, side{}, "orders [60] [unlimited]"},
		"default lifted": {side{tokens: "per_minute: 600"}, side{"per_minute: 600", ", tokens_per_minute: 0"}, "orders [600] [unlimited]"},
		"same effect":    {side{}, side{entry: ", tokens_per_minute: 0"}, ""},
	} {
		got := ""
		for _, client := range Compare(view(c.before), view(c.after)).Clients {
			for _, change := range client.Changes {
				if change.Setting == "tokens_per_minute" {
					got += fmt.Sprint(client.ID, " ", change.Removed, change.Added)
				}
			}
		}

		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
