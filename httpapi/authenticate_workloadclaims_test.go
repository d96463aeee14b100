package httpapi_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"signet/testutil"
)

// setWorkloadClaims replaces the configured clients with the client "ci", which has the given
// workload_claims.
func (s *federationServer) setWorkloadClaims(mapping string) {
	s.t.Helper()
	testutil.WriteFile(s.t, s.clientsPath, fmt.Sprintf(`issuers: [{name: okta, issuer: %q, jwks: {url: %q}}]
clients:
  - id: ci
    assertions: [{issuer: okta, subject: %q}]
    grants: [client_credentials]
    audiences: [%q]
    introspect: true
    own_claims: {tenant: acme}
    workload_claims: %s
`, s.okta.url, s.okta.jwksServer.URL, ordersSPIFFEID, api, mapping))
	if err := s.clients.Reload(); err != nil {
		s.t.Fatal(err)
	}
}

// wantCaller checks what a gateway learns about the token in a response, and returns the token.
func (s *federationServer) wantCaller(w *httptest.ResponseRecorder, caller string) string {
	s.t.Helper()
	token, _ := jsonBody(s.t, w)["access_token"].(string)
	header := s.send(verifyRequest(http.MethodGet, "?audience="+api+"&claims=caller,tenant,repository", token)).Header()
	for name, want := range map[string]string{"Subject": "ci", "Claim-Caller": url.PathEscape(caller), "Claim-Tenant": "acme", "Claim-Repository": ""} {
		if got := header.Get("Signet-" + name); got != want {
			s.t.Errorf("got Signet-%s %q, want %q: %s", name, got, want, w.Body)
		}
	}
	return token
}

func TestTokenNamesItsWorkload(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	s.setWorkloadClaims("{repository: caller}")
	for _, repository := range []string{"acme/shop", "acme/billing"} {
		jwt := s.okta.workloadToken(map[string]any{"repository": repository, "caller": "forged", "tenant": "forged"})
		for _, form := range []string{ // all but the first request find the JWT in the cache
			"grant_type=client_credentials" + formAssertion(jwt),
			encodeForm("grant_type", jwtGrant, "assertion", jwt),
			encodeForm("grant_type", exchangeGrant, "subject_token", jwt, "subject_token_type", typePrefix+"jwt"),
		} {
			token := s.wantCaller(s.send(tokenFormRequest(form)), repository)
			w := s.send(request(http.MethodPost, "/oauth2/introspect", "token="+token+formAssertion(jwt)))
			if jsonBody(t, w)["caller"] != repository {
				t.Errorf("got introspection %s, want the caller %s", w.Body, repository)
			}
		}
	}
}

func TestCachedWorkloadFollowsChangedClaims(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	jwt := s.okta.workloadToken(map[string]any{"repository": "acme/shop", "actor": "alice"})
	for _, step := range []struct{ mapping, want string }{
		{"{}", ""}, {"{repository: caller}", "acme/shop"}, {"{actor: caller}", "alice"},
	} {
		s.setWorkloadClaims(step.mapping)
		s.wantCaller(s.postAssertion("jwt-bearer", jwt, ""), step.want)
	}
}

func TestWorkloadWithoutCopiedClaimIsRejected(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	s.setWorkloadClaims("{repository: caller}")
	w := s.postAssertion("jwt-bearer", s.okta.workloadToken(nil), "")
	s.wantError(w, http.StatusUnauthorized, "invalid_client")
	s.wantCause("missing claim", "no_matching_rule verified")
	if want := `client ci: claim \"repository\" is missing`; !strings.Contains(s.log.String(), want) {
		t.Errorf("got log %s, want %s", s.log, want)
	}
	if strings.Contains(w.Body.String(), "repository") {
		t.Errorf("the response reveals the client's entry: %s", w.Body)
	}
}
