package clientmatch

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"signet/clients"
	"signet/clients/assertion"
	"signet/testutil"
)

const issuerURL = "https://tokens.example.com"

func newMatcher(t testing.TB, clientsFile string) Matcher {
	t.Helper()
	registry, err := clients.Open(clients.Config{
		Path:   testutil.TempFile(t, "clients.yaml", clientsFile),
		Issuer: issuerURL,
		Logger: slog.New(slog.DiscardHandler),
	})
	if err == nil {
		err = errors.Join(registry.Errors()...)
	}
	if err != nil {
		t.Fatal(err)
	}
	return New(issuerURL, registry, admitEveryUser)
}

// admitEveryUser stands in for the service's token exchange, which the tests of the commands use.
func admitEveryUser(_ context.Context, _ *clients.Registry, _ *clients.Client, user *assertion.User) (subject, scope string, err error) {
	return user.Subject, user.Scope, nil
}
