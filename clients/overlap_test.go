package clients_test

import (
	"strings"
	"testing"

	"signet/clients"
)

func TestOverlapWarning(t *testing.T) {
	t.Parallel()
	const issuers = `issuers:
  - {name: idp, issuer: "https://idp"}
  - {name: alias, issuer: "https://idp/"}
  - {name: apps, issuer: "https://idp", audience: app}
  - {name: ci, issuer: "https://ci"}`

	for name, c := range map[string]struct {
		users, assertions string
		wantWarning       bool
	}{
		"default audiences":        {"{issuer: idp}", "{issuer: idp, claims: {groups: ops}}", true},
		"audience is Signet's URL": {`{issuer: idp, audience: "https://signet/"}`, "{issuer: idp, subject: job}", true},
		"issuer under two names":   {"{issuer: alias}", "{issuer: idp, subject: job}", true},
		"audience from the issuer": {"{issuer: idp, audience: app}", "{issuer: apps, subject: job}", true},
		"different claim values":   {"{issuer: idp, claims: {groups: staff}}", "{issuer: idp, claims: {groups: ops}}", true},
		"several rules":            {"{issuer: idp}", "{issuer: ci, subject: a}, {issuer: idp, subject: b}, {issuer: idp, subject: c}", true},
		"different audiences":      {"{issuer: idp, audience: app}", "{issuer: idp, claims: {groups: ops}}", false},
		"different issuers":        {"{issuer: idp}", "{issuer: ci, claims: {groups: ops}}", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, newDir(t, files{
				"issuers.yaml": issuers,
				"portal.yaml":  "clients: [{id: portal, grants: [token_exchange], audiences: [api], users: [" + c.users + "]}]",
				"deploy.yaml":  "clients: [{id: deploy, assertions: [" + c.assertions + "]}]",
			}), func(c *clients.Config) { c.Issuer = "https://signet" })
			if err := f.Reload(); err != nil {
				t.Fatal(err)
			}
			got := f.Warnings()
			const problem = "users rule of client portal, so a user's token could authenticate as deploy"

			warned := len(got) == 1 && strings.HasPrefix(got[0], "deploy.yaml:1: clients[deploy].assertions: ") && strings.Contains(got[0], problem)
			if warned != c.wantWarning || !c.wantWarning && len(got) > 0 {
				t.Errorf("got warnings %q, want overlap warning = %t", got, c.wantWarning)
			}
			if logged := strings.Contains(f.log.String(), problem); logged != c.wantWarning {
				t.Errorf("logged = %t, want %t:\n%s", logged, c.wantWarning, f.log)
			}
		})
	}
}
