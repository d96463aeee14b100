package config_test

import (
	"log/slog"
	"testing"

	"signet/clients"
	"signet/config"
	"signet/testutil"
)

// An empty or mistyped limit must not be read as "unlimited", in either file.
func TestRateLimitValues(t *testing.T) {
	t.Parallel()
	for value, valid := range map[string]bool{
		"0": true, "600": true, "100000": true, "100001": false, "-1": false, "": false, "1.5": false, "600/min": false,
	} {
		_, err := config.Parse("signet.yaml", []byte(`issuer: https://tokens.example.com
vault: {address: "https://vault.example.com", auth: {method: token, token: {file: token}}}
rings: [{name: main}]
redis: {tls: {}}
tokens:
  per_minute: `+value))
		if (err == nil) != valid {
			t.Errorf("tokens.per_minute %q: got error %v, want valid=%t", value, err, valid)
		}
		path := testutil.TempFile(t, "clients.yaml", "clients:\n- id: orders\n  tokens_per_minute: "+value)
		registry, err := clients.Open(clients.Config{Path: path, Logger: slog.New(slog.DiscardHandler)})
		if accepted := err == nil && registry.Errors() == nil; accepted != valid {
			t.Errorf("tokens_per_minute %q: got accepted=%t, want %t", value, accepted, valid)
		}
	}
}
