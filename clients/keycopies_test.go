package clients_test

import (
	"crypto/ed25519"
	"fmt"
	"log/slog"
	"testing"

	"signet/clients"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/pemtest"
)

func TestRulesUnderCopiesOfKeysAreAmbiguous(t *testing.T) {
	t.Parallel()
	newKey := func() string {
		public, _, _ := ed25519.GenerateKey(nil) // never fails
		return pemtest.Public(t, public)
	}
	one, two := newKey(), newKey()

	for name, c := range map[string]struct {
		second string
		want   int
	}{
		"a copy":           {one + two, 2},
		"in another order": {two + one, 2},
		"other keys":       {newKey(), 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := testutil.TempFile(t, "clients.yaml", fmt.Sprintf(`
issuers:
  - {name: first, issuer: "https://cluster", jwks: {file: %q}}
  - {name: second, issuer: "https://cluster", jwks: {file: %q}}
clients:
  - {id: a, assertions: [{issuer: first, subject: pod}]}
  - {id: b, assertions: [{issuer: second, subject: pod}]}
`, testutil.TempFile(t, "first.pem", one+two), testutil.TempFile(t, "second.pem", c.second)))

			registry, err := clients.Open(clients.Config{Path: path, Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}

			expect.Equal(t, "ambiguities", len(registry.Ambiguities()), c.want)
		})
	}
}
