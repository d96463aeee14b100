package clients_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

const sharedWorkloadClient = `issuers: [{name: cluster, issuer: "https://k8s", jwks: {url: "https://east/keys"}}]
clients:
  - id: pods
    assertions: [{issuer: cluster, subject: job}]
    workload_claims: {ns: team}
    grants: [client_credentials]
    audiences: [mail, "https://api"]
`

func TestCopiedClaimWarning(t *testing.T) {
	t.Parallel()
	entry := func(id, settings string) string {
		return "{id: " + id + `, grants: [client_credentials], audiences: [pay, "https://api/"], ` + settings + "},"
	}
	copying := func(issuer, claims string) string {
		return entry("b", "assertions: [{issuer: "+issuer+", subject: other}], workload_claims: {"+claims+"}")
	}
	var many strings.Builder
	for i := range 22 {
		many.WriteString(entry(fmt.Sprint("c", 10+i), "claims: [team]"))
	}

	for name, c := range map[string]struct{ issuer, entries, want string }{
		"fixed":           {entries: entry("b", "own_claims: {team: a}"), want: "of b;"},
		"chosen":          {entries: entry("b", "claims: [Team]"), want: "of b;"},
		"several clients": {entries: entry("c", "claims: [team], own_claims: {team: a}") + copying("cluster", "sub: team"), want: "of b, c;"},
		"many clients":    {entries: many.String(), want: "c29 and 2 more;"},
		"another name":    {entries: entry("b", "claims: [ns]")},
		"another API":     {entries: "{id: b, audiences: [pay], claims: [team]}"},
		"same source":     {entries: copying("cluster", "ns: team")},
		"same cluster under another name": {
			issuer:  `{name: east, issuer: "https://k8s", jwks: {url: "https://east/keys"}}`,
			entries: copying("east", "ns: team"),
		},
		"another cluster under the same name": {
			issuer:  `{name: cluster, issuer: "https://k8s", jwks: {url: "https://west/keys"}}`,
			entries: copying("cluster", "ns: team"),
			want:    "of b;",
		},
		"another issuer with the same keys": {
			issuer:  `{name: tenant, issuer: "https://k8s/tenant", jwks: {url: "https://east/keys"}}`,
			entries: copying("tenant", "ns: team"),
			want:    "of b;",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, newDir(t, files{
				"a.yaml": sharedWorkloadClient,
				"b.yaml": "issuers: [" + c.issuer + "]\nclients: [" + c.entries + "]",
			}))
			if err := f.Reload(); err != nil {
				t.Fatal(err)
			}
			warnings := strings.Join(f.Warnings(), "\n")

			_, rest, warned := strings.Cut(warnings, `a.yaml:3: clients[pods].workload_claims: the same API can receive "team"`)
			if warned != (c.want != "") || !strings.Contains(rest, c.want) {
				t.Errorf("got warnings %q, want %q", warnings, c.want)
			}
		})
	}
}

// The entry that is kept then has workload_claims, but no issuer.
func TestRemovingTheLastRuleOfACopyingClient(t *testing.T) {
	t.Parallel()
	dir := newDir(t, files{"a.yaml": sharedWorkloadClient})
	f := newFixture(t, dir)
	replaceFile(t, filepath.Join(dir, "a.yaml"), strings.Replace(sharedWorkloadClient, "{issuer: cluster, subject: job}", "", 1))
	if err := f.Reload(); err == nil || !strings.Contains(err.Error(), "workload_claims") {
		t.Errorf("got error %v, want the entry to be rejected", err)
	}
}
