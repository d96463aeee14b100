package clients_test

import (
	"path/filepath"
	"slices"
	"testing"

	"signet/clients"
	"signet/testutil"
)

func TestDraft(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	testutil.WriteIn(t, dir, "a.yaml", "clients: [{id: a}]")
	for _, c := range []struct {
		path, name, text string
		want             []string // the active clients
	}{
		{"", "", "", []string{"a"}},
		{"", "a.yaml", "clients: [{id: b}]", []string{"b"}},
		{"", "new.yaml", "clients: [{id: b}]", []string{"a", "b"}},
		{"", "new.yaml", "clients: [{id: a, dpop: true}]", nil},
		{"", "new.txt", "clients: [{id: b}]", []string{"a"}},
		{"", "a.yaml", "clients: [", nil},
		{"a.yaml", "link", "clients: [{id: b}]", []string{"b"}},
		{"absent.yaml", "absent.yaml", "clients: [{id: b}]", []string{"b"}},
		{"absent.yaml", "", "", nil},
	} {
		if got := clients.Draft(clients.Config{Path: filepath.Join(dir, c.path)}, c.name, c.text).IDs(); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
