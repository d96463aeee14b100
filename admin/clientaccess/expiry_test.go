package clientaccess

import (
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"

	"signet/clients"
	"signet/config"
	"signet/testutil"
)

func TestViewShowsSecretExpiry(t *testing.T) {
	t.Parallel()
	cfg, err := config.Parse("signet.yaml", []byte(`issuer: https://tokens.example.com
vault: {address: "https://vault.example.com", auth: {method: token, token: {file: token}}}
rings: [{name: main}]
redis: {tls: {}}`))
	if err != nil {
		t.Fatal(err)
	}
	name, other := clients.PlaintextSecretName("one"), clients.PlaintextSecretName("two")
	view := func(item string) *View {
		text := "clients: [{id: a, secrets: [" + clients.Hash("two") + ", " + strings.Replace(item, "HASH", clients.Hash("one"), 1) + "]}]"
		registry, err := clients.Open(clients.Config{Path: testutil.TempFile(t, "clients.yaml", text), Logger: slog.New(slog.DiscardHandler)})
		if err != nil || registry.Errors() != nil {
			t.Fatal(err, registry.Errors())
		}
		return New(cfg, registry)
	}
	const date, dateText = "{hash: HASH, expires: 2020-03-31}", " (expires 2020-03-31)"
	client := view(date).Clients[0]
	if !slices.Equal(client.Credentials, []string{other, name}) || !slices.Equal(client.CredentialDetails, []string{other, name + dateText}) {
		t.Errorf("got credentials %q with details %q, want the expiry only in the details", client.Credentials, client.CredentialDetails)
	}
	for _, c := range []struct{ before, after, removed, added string }{
		{"HASH", date, name, name + dateText},
		{date, "{hash: HASH}", name + dateText, name},
		{date, "{hash: HASH, expires: 2020-03-31T00:00:01Z}", name + dateText, name + " (expires 2020-03-31T00:00:01Z)"},
	} {
		want := []ClientDiff{{ID: "a", Status: StatusChanged, Changes: []Change{{Setting: "secrets", Removed: []string{c.removed}, Added: []string{c.added}}}}}
		if got := Compare(view(c.before), view(c.after)).Clients; !reflect.DeepEqual(got, want) {
			t.Errorf("%s to %s: got %+v, want %+v", c.before, c.after, got, want)
		}
	}
	if d := Compare(view(date), view("{hash: HASH, expires: 2020-03-31T02:00:00+02:00}")); !d.Empty() {
		t.Errorf("got %+v for another notation of the same time, want no difference", d)
	}
}
