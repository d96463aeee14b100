package main

import (
	"fmt"
	"testing"

	apps "k8s.io/api/apps/v1"
	"sigs.k8s.io/yaml"
)

func TestClientWithAudienceScopes(t *testing.T) {
	const text = `clients:
- id: shop
  grants: [client_credentials]
  scopes: [admin]
  audiences: [{audience: "https://stock", scopes: [read, "*:list"]}, {audience: mail, scopes: []}, wiki]
`

	var file map[string]any
	if err := yaml.Unmarshal([]byte(text), &file); err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]struct {
		clients     any
		clientFiles map[string]any
	}{
		"list":                {clients: file["clients"]},
		"whole file":          {clients: file},
		"clientFiles as text": {clientFiles: map[string]any{"shop": text}},
		"clientFiles as list": {clientFiles: map[string]any{"shop": file["clients"]}},
	} {
		t.Run(name, func(t *testing.T) {
			files, err := renderClients(t, c.clients, c.clientFiles)
			if err != nil {
				t.Fatal(err)
			}
			all := decode(t, files)
			shop, ok := openClients(t, all, loadConfig(t, all, find[*apps.Deployment](t, all, "signet"))).Lookup("shop")
			if !ok {
				t.Fatal("the client is missing")
			}

			got := fmt.Sprint(shop.ScopesAt("https://stock"), shop.ScopesAt("mail"), shop.ScopesAt("wiki"))
			if want := "[read *:list] [] [admin]"; got != want {
				t.Errorf("got scopes %s, want %s", got, want)
			}
		})
	}
}
