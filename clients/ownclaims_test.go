package clients_test

import (
	"strings"
	"testing"

	"signet/testutil/expect"
)

func TestOwnClaims(t *testing.T) {
	t.Parallel()
	const grants = "grants: [client_credentials], "

	for name, test := range map[string]struct{ settings, wantErr string }{
		"strings, numbers and lists": {settings: grants + "own_claims: {tenant: acme, roles: [reader], level: 3, nested: {a: true}}"},
		"without client_credentials": {settings: "grants: [issue], own_claims: {tenant: acme}", wantErr: "own_claims: applies only to the client's own tokens"},
		"registered claim":           {settings: grants + "own_claims: {sub: admin}", wantErr: "own_claims.sub: is a registered claim"},
		"null value":                 {settings: grants + "own_claims: {tenant: null}", wantErr: "own_claims.tenant: has no value"},
		"octal number":               {settings: grants + "own_claims: {branch: 0123}", wantErr: "own_claims.branch: YAML reads 0123 as 83"},
		"decimal number":             {settings: grants + "own_claims: {api: {versions: [1.9, 1.10]}}", wantErr: "own_claims.api.versions[1]: YAML reads 1.10 as 1.1"},
		"too large":                  {settings: grants + "own_claims: {a: " + strings.Repeat("x", 9000) + "}", wantErr: "own_claims: is larger than 8192 bytes"},
		"nested too deeply":          {settings: grants + "own_claims: " + strings.Repeat("{a: ", 17) + "1" + strings.Repeat("}", 17), wantErr: "own_claims: is nested too deeply"},
		"not a mapping":              {settings: grants + "own_claims: acme", wantErr: "own_claims: expected a mapping, got a string"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			registry, err := open(t, "clients: [{id: x, audiences: [y], "+test.settings+"}]\n")
			if test.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), test.wantErr) {
					t.Errorf("got %v, want %q", err, test.wantErr)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}

			client, _ := registry.Lookup("x")
			expect.Equal(t, "len(OwnClaims)", len(client.OwnClaims), 4)
			expect.Equal(t, "OwnClaims[roles]", string(client.OwnClaims["roles"]), `["reader"]`)
			expect.Equal(t, "OwnClaims[level]", string(client.OwnClaims["level"]), "3")
		})
	}
}

// The conversion from YAML to JSON escapes &, which must not count against the limit.
func TestOwnClaimsLimitIgnoresEscapes(t *testing.T) {
	t.Parallel()
	value := `"` + strings.Repeat("x&", 4000) + `"`
	registry, err := open(t, "clients: [{id: x, audiences: [y], grants: [client_credentials], own_claims: {a: "+value+"}}]\n")
	if err != nil {
		t.Fatal(err)
	}
	if client, _ := registry.Lookup("x"); string(client.OwnClaims["a"]) != value {
		t.Errorf("got %.40s, want %.40s", client.OwnClaims["a"], value)
	}
}
