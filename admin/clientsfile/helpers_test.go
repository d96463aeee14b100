package clientsfile_test

import (
	"errors"
	"log/slog"
	"testing"

	"signet/admin/clientsfile"
	"signet/clients"
	"signet/testutil"
)

// open loads text as a replica would, except that any ring and ttl are allowed. It returns an
// error if any entry is rejected.
func open(t *testing.T, text string) (*clients.Registry, error) {
	t.Helper()
	r, err := clients.Open(clients.Config{Path: testutil.TempFile(t, "clients.yaml", text), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, err
	}
	return r, errors.Join(r.Errors()...)
}

func mustOpen(t *testing.T, text string) *clients.Registry {
	t.Helper()
	r, err := open(t, text)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return r
}

func renderFile(t *testing.T, e clientsfile.Entry) string {
	t.Helper()
	item, err := e.YAML()
	if err != nil {
		t.Fatal(err)
	}
	return "clients:\n" + item
}
