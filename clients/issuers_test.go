package clients_test

import (
	"path/filepath"
	"strings"
	"testing"

	"signet/testutil/pemtest"
)

const jobClient = "clients: [{id: job, assertions: [{issuer: ci, subject: job}]}]\n"

func TestAmbiguousIssuerNameRejectsTheClient(t *testing.T) {
	t.Parallel()
	f := newFixture(t, newDir(t, files{
		"a.yaml": "issuers: [{name: ci, issuer: 'https://a'}]", "b.yaml": "issuers: [{name: ci, issuer: 'https://b'}]", "job.yml": jobClient,
	}))
	checkViolations(t, violations(t, f.Reload()),
		wantViolation{1, "clients[job].assertions[0].issuer", "a.yaml and b.yaml have conflicting definitions of issuer ci", "in this file"})
	if f.Len() != 0 {
		t.Error("the client is active")
	}
}

func TestRejectedIssuerDisablesOnlyItsRules(t *testing.T) {
	t.Parallel()
	const rejected = "issuers: [{name: ci, issuer: 'https://a', typo: x}]"
	for name, contents := range map[string]files{
		"in another file":           {"a.yaml": rejected, "job.yaml": jobClient},
		"with a namesake elsewhere": {"a.yaml": "issuers: [{name: ci, issuer: 'https://b'}]", "job.yaml": jobClient + rejected},
	} {
		if c, _ := newFixture(t, newDir(t, contents)).Lookup("job"); c.Rejected || c.Assertions()[0].Issuer.URL != "" {
			t.Errorf("%s: got rejected = %t and rules %v, want an active client that trusts no issuer", name, c.Rejected, c.Assertions())
		}
	}
}

func TestReplacedIssuerKeyFailsRequestsInFlight(t *testing.T) {
	t.Parallel()
	newKey := func() string { return pemtest.Public(t, pemtest.NewCA(t).Chain[0].PublicKey) }
	f := newFixture(t, newDir(t, files{"key.pem": newKey(), "a.yaml": jobClient + "issuers: [{name: ci, issuer: ci, jwks: {file: key.pem}}]"}))
	before, _ := f.Lookup("job")
	replaceFile(t, filepath.Join(f.path, "key.pem"), newKey()+"\n") // the size changes even if the time does not
	if err := f.Reload(); err != nil || f.IsUnchanged(before, nil) {
		t.Errorf("the client counts as unchanged, or the reload failed: %v", err)
	}
}

func TestRejectedTextMatchesIssuerURLVariants(t *testing.T) {
	t.Parallel()
	f := newFixture(t, newDir(t, files{"a.yaml": "issuers: [{name: ci, issuer: 'https://a', typo: x}]"}))
	for word, want := range map[string]bool{"ci": true, "https://a/": true, "https://b": false} {
		if got := f.InRejectedText(word); got != want {
			t.Errorf("%s: got %t, want %t", word, got, want)
		}
	}
}

// A warning that changed between reloads would be logged again each time.
func TestSharedSubjectWarningNamesTheFirstClient(t *testing.T) {
	t.Parallel()
	f := newFixture(t, newDir(t, files{
		"a.yaml": "clients: [{id: zoo, subjects: ['idp:*']}]",
		"b.yaml": "clients: [{id: app, subjects: ['idp:*']}]",
		"c.yaml": "issuers: [{name: idp, issuer: 'https://a'}]\nclients: [{id: x, grants: [token_exchange], audiences: [a], users: [{issuer: idp}]}]",
	}))
	if got := strings.Join(f.Warnings(), "\n"); !strings.Contains(got, "users of client app") {
		t.Errorf("got %q, want a warning that names app", got)
	}
}
