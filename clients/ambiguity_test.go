package clients_test

import (
	"fmt"
	"strings"
	"testing"

	"signet/clients"
)

func TestAmbiguityWarning(t *testing.T) {
	t.Parallel()
	const issuers = `issuers:
  - {name: ci, issuer: "https://ci"}
  - {name: alias, issuer: "https://ci", audience: "https://signet/"}
  - {name: apps, issuer: "https://ci", audience: app}
  - {name: twin, issuer: "https://ci", jwks: {url: "https://twin/keys"}}
  - {name: other, issuer: "https://other"}`

	const job, pod = "{issuer: ci, subject: job}", "{issuer: ci, subject: 'system:serviceaccount:shop:web'}"

	for name, c := range map[string]struct{ a, b, want string }{
		"same rule":              {job, job, "a[0]:b b[0]:a"},
		"issuer under two names": {job, "{issuer: alias, subject: job}", "a[0]:b b[0]:a"},
		"narrower rule":          {job + ", {issuer: ci, claims: {env: prod, ref: main, repo: x}}", "{issuer: ci, claims: {repo: x, env: prod}}", "a[1]:b"},
		"pod in a namespace":     {pod, "{issuer: ci, claims: {kubernetes.io: {namespace: shop}}}", "a[0]:b"},
		"pod's service account":  {pod, "{issuer: ci, claims: {kubernetes.io: {namespace: shop, serviceaccount: {name: web}}}}", "a[0]:b"},
		"other namespace":        {pod, "{issuer: ci, claims: {kubernetes.io: {namespace: bank}}}", ""},
		"partial overlap":        {"{issuer: ci, claims: {repo: x, env: a}}", "{issuer: ci, claims: {repo: x, ref: b}}", ""},
		"rules of one client":    {job + ", " + job, "{issuer: ci, subject: web}", ""},
		"other audience":         {job, "{issuer: apps, subject: job}", ""},
		"other keys":             {job, "{issuer: twin, subject: job}", ""},
		"other issuer":           {job, "{issuer: other, subject: job}", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, newDir(t, files{
				"issuers.yaml": issuers, "a.yaml": "clients: [{id: a, assertions: [" + c.a + "]}]", "b.yaml": "clients: [{id: b, assertions: [" + c.b + "]}]",
			}), func(c *clients.Config) { c.Issuer = "https://signet" })
			if err := f.Reload(); err != nil {
				t.Fatal(err)
			}

			var got []string
			for _, a := range f.Ambiguities() {
				got = append(got, fmt.Sprintf("%s[%d]:%s", a.ID, a.Index, a.Other))
				want := fmt.Sprintf("clients[%s].assertions[%d]: every token that matches this rule also matches client %s,", a.ID, a.Index, a.Other)
				if !strings.Contains(strings.Join(f.Warnings(), "\n"), want) || !strings.Contains(f.log.String(), want) {
					t.Errorf("got warnings %q and log\n%s\nwant %q in both", f.Warnings(), f.log, want)
				}
			}

			if strings.Join(got, " ") != c.want || len(f.Warnings()) != len(got) {
				t.Errorf("got %q with warnings %q, want %q", got, f.Warnings(), c.want)
			}
		})
	}
}

func TestRejectedIssuerIsNotAmbiguous(t *testing.T) {
	t.Parallel()
	f := newFixture(t, newDir(t, files{"a.yaml": `issuers: [{name: x, issuer: "https://x", typo: 1}, {name: y, issuer: "https://y", typo: 1}]
clients: [{id: a, assertions: [{issuer: x, subject: job}]}, {id: b, assertions: [{issuer: y, subject: job}]}]`}))
	if got := f.Ambiguities(); f.Len() != 2 || got != nil {
		t.Errorf("got %d clients and ambiguities %v, want 2 and none", f.Len(), got)
	}
}
