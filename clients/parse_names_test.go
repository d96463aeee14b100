package clients_test

import (
	"strings"
	"testing"
)

func TestStrayPunctuationInNames(t *testing.T) {
	t.Parallel()
	const comma, curly = "ends in a comma", "contains curly quotes"
	const api = "audiences: [a]\n"
	for name, c := range map[string]struct{ issuer, client, wantErr string }{
		"scope":                {client: api + "scopes:\n- read,\n- write", wantErr: "scopes[0]: " + comma},
		"quoted scope":         {client: api + `scopes: ["read,"]`, wantErr: `scopes[0]: "read," ` + comma},
		"scope in curly":       {client: api + `scopes: ["“read”"]`, wantErr: curly},
		"audience":             {client: "audiences:\n- a,\n- b", wantErr: "audiences[0]: " + comma},
		"quoted audience":      {client: `audiences: ["a,"]`, wantErr: comma},
		"audience in curly":    {client: "audiences: [“a”]", wantErr: curly},
		"one curly quote":      {client: "audiences: [a”]", wantErr: curly},
		"audience with scopes": {client: `audiences: [{audience: "a,", scopes: [read]}]`, wantErr: comma},
		"audience's scope":     {client: `audiences: [{audience: a, scopes: ["read,"]}]`, wantErr: comma},
		"exchange":             {client: api + `exchanges: ["b,"]`, wantErr: comma},
		"subject":              {client: api + `subjects: ["“user:*”"]`, wantErr: curly},
		"claim name":           {client: api + `claims: ["tenant,"]`, wantErr: comma},
		"own claim":            {client: api + "own_claims:\n  tenant: acme,", wantErr: "own_claims.tenant: " + comma},
		"rule's value":         {client: api + "assertions: [{issuer: ci, claims: {env: “prod”}}]", wantErr: "claims.env: " + curly},
		"rule's claim":         {client: api + "assertions: [{issuer: ci, claims: {“env”: prod}}]", wantErr: curly},
		"rule's audience":      {client: api + "users:\n- issuer: ci\n  audience: b,", wantErr: "users[0].audience: " + comma},
		"issuer's audience":    {issuer: `, audience: "b,"`, client: api, wantErr: `audience: "b," ` + comma},

		"comma inside": {client: "audiences: ['CN=a,O=b']\nscopes: ['orders:read,list']"},
		"not ASCII":    {client: "audiences: [https://süd.example]\nsubjects: [O’Brien]\nown_claims: {name: 'Acme,', city: ’s-Hertogenbosch}"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			entry := strings.ReplaceAll("- id: x\ngrants: [client_credentials, issue]\n"+c.client, "\n", "\n  ")
			_, err := open(t, "issuers: [{name: ci, issuer: 'https://ci'"+c.issuer+"}]\nclients:\n"+entry+"\n")
			if (err == nil) != (c.wantErr == "") || (err != nil && !strings.Contains(err.Error(), c.wantErr)) {
				t.Errorf("got %v, want %q", err, c.wantErr)
			}
		})
	}
}

func TestLookalikeGrant(t *testing.T) {
	t.Parallel()
	const want = "(character 5 is U+0435"
	if _, err := open(t, "clients: [{id: x, grants: [issu\u0435]}]"); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
