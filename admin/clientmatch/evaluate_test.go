package clientmatch

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"signet/clients"
	"signet/testutil"
)

func TestSignerWhoseNameHasTwoDefinitionsIsNotGuessed(t *testing.T) {
	dir := t.TempDir()
	for _, team := range []string{"bank", "shop"} {
		testutil.WriteFile(t, filepath.Join(dir, team+".yaml"), strings.ReplaceAll(`
issuers: [{name: cluster, issuer: "https://cluster", jwks: {url: "https://TEAM/jwks"}}]
clients: [{id: TEAM, assertions: [{issuer: cluster, subject: pod}]}]`, "TEAM", team))
	}
	registry, err := clients.Open(clients.Config{Path: dir, Issuer: issuerURL, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	_, err = New(issuerURL, registry, admitEveryUser).Explain(t.Context(), []byte("iss: https://cluster\nsub: pod"), "cluster", "")

	if want := "give the entries different names"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want one that says %q", err, want)
	}
}
