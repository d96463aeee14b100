package clients_test

import (
	"strings"
	"testing"

	"signet/clients"
)

func TestInvalidSettingNamesItsCause(t *testing.T) {
	t.Parallel()
	for want, settings := range map[string][]string{
		"is not a configured JWT profile":                    {"jwts: [unknown]"},
		"must be set together with the token_exchange grant": {"exchanges: [api]", "grants: [token_exchange], audiences: [api]"},
		"cannot be combined with ca_cert or token_file":      {"keys: {file: a, ca_cert: b}", "keys: {file: a, token_file: b}"},
		"contains a control character":                       {`assertions: [{issuer: prod, subject: "a\tb"}]`},
		"is not a valid claim name":                          {`claims: ["a\tb"]`},
		"is not a valid scope":                               {`scopes: ['a\b']`},
		"is not a valid secret hash":                         {`secrets: ["sha256:AAAA"]`},
		"is not a valid audience": {
			`audiences: [""]`, `audiences: ["a*"]`, `audiences: ["a b"]`, `audiences: ["a\x01"]`, "audiences: [" + strings.Repeat("a", 1025) + "]",
		},
		"is not a valid DPoP URL": {`dpop_urls: ["https://user@a/"]`, `dpop_urls: ["https://a/#x"]`, `dpop_urls: ["ftp://a/"]`},
		"is not an https URL": {
			`keys: {url: "https://a/%"}`, `keys: {url: "https:///keys"}`, `keys: {url: "https://user@a/"}`, `keys: {url: "https://a/#x"}`,
		},
		"is not an absolute URI": {`certificates: [{uri: "x://a/b c"}]`, `certificates: [{uri: "x://a/é"}]`, `certificates: [{uri: "x://a/*"}]`},
		"is not a valid subject template": {
			`users: [{issuer: prod, subject: "*:{sub}"}]`, `users: [{issuer: prod, subject: "}:{sub}"}]`, `users: [{issuer: prod, subject: "a\t{sub}"}]`,
		},
	} {
		for _, setting := range settings {
			_, err := open(t, "issuers: [{name: prod, issuer: 'https://prod'}]\nclients: [{id: x, "+setting+"}]")
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%.60s: got %v, want %q", setting, err, want)
			}
		}
	}
}

func TestDPoPURLMayUseHTTP(t *testing.T) {
	t.Parallel()
	if problem, _ := clients.CheckURL("http://localhost/refresh"); problem != "" {
		t.Error(problem)
	}
}

func TestFileWithoutClientsOrIssuersIsRejected(t *testing.T) {
	t.Parallel()
	_, err := open(t, "issuers: []\n")
	checkViolations(t, violations(t, err), wantViolation{1, "clients", "is missing", "`clients: []`"})
}

func TestDocumentWithoutValidEntry(t *testing.T) {
	t.Parallel()
	doc := clients.ParseDocument("clients.yaml", "clients: [{id: invalid, secrets: ['"+hashA+"'], typo: x}]")
	for _, id := range []string{"invalid", "missing"} {
		if client, ok := doc.Client(id); ok || doc.Assertions(id) != nil {
			t.Errorf("%s: got client %v and rules %v, want neither", id, client, doc.Assertions(id))
		}
	}
}
