package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"signet/testutil/expect"
)

const (
	exchangeGrant = "urn:ietf:params:oauth:grant-type:token-exchange"
	jwtGrant      = "urn:ietf:params:oauth:grant-type:jwt-bearer"
	typePrefix    = "urn:ietf:params:oauth:token-type:"

	// foreignToken is an invalid JWT whose iss is https://acme.okta.com.
	foreignToken = "eyJhbGciOiJFUzI1NiJ9.eyJpc3MiOiJodHRwczovL2FjbWUub2t0YS5jb20ifQ.c2ln"
)

func TestFederatedUserExchange(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)

	for name, test := range map[string]struct {
		form        []string
		wantSession bool
	}{
		"ID token":     {form: []string{"grant_type", exchangeGrant, "subject_token", "user alice\n", "subject_token_type", typePrefix + "id_token"}},
		"access token": {form: []string{"grant_type", exchangeGrant, "subject_token", "user alice", "subject_token_type", typePrefix + "access_token"}},
		"jwt-bearer":   {form: []string{"grant_type", jwtGrant, "assertion", "user alice\n"}},
		"session": {wantSession: true, form: []string{
			"grant_type", exchangeGrant, "subject_token", "user alice", "subject_token_type", typePrefix + "id_token",
			"requested_token_type", typePrefix + "refresh_token",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := s.withT(t)
			resp := jsonBody(t, s.post("portal", "/oauth2/token", test.form...))
			claims := tokenClaims(t, resp["access_token"])
			_, hasSession := resp["refresh_token"]
			expect.Equal(t, "sub", claims["sub"], "okta:alice")
			expect.Equal(t, "client_id", claims["client_id"], "portal")
			expect.Equal(t, "has refresh_token", hasSession, test.wantSession)
		})
	}
}

func TestFederatedUserRejected(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	signetToken, _ := s.login()
	exchange := func(token, tokenType string) []string {
		return []string{"grant_type", exchangeGrant, "subject_token", token, "subject_token_type", typePrefix + tokenType}
	}
	const untrustedIssuerMsg = "this client may not exchange tokens from issuer https://acme.okta.com: ask the Signet operator to add"
	for name, test := range map[string]struct {
		client string
		form   []string
		status int
		code   string
		text   string // substring of the error description
	}{
		"invalid token":                 {"portal", exchange("x", "id_token"), 400, "invalid_request", "the user's token was rejected: it has expired"},
		"invalid token with jwt-bearer": {"portal", []string{"grant_type", jwtGrant, "assertion", "x"}, 400, "invalid_grant", "it has expired"},
		"no assertion":                  {"portal", []string{"grant_type", jwtGrant}, 400, "invalid_request", "assertion is missing"},
		"IdP down":                      {"portal", exchange("unreadable keys", "id_token"), 503, "temporarily_unavailable", "retry the request"},
		"IdP down with jwt-bearer":      {"portal", []string{"grant_type", jwtGrant, "assertion", "unreadable keys"}, 503, "temporarily_unavailable", "retry the request"},
		"unknown token type":            {"portal", exchange("user alice", "saml2"), 400, "invalid_request", "subject_token_type must be"},
		"actor token without a type":    {"portal", append(exchange("user alice", "id_token"), "actor_token", "x"), 400, "invalid_request", "must be sent together"},
		"Signet's own token":            {"portal", exchange(signetToken, "access_token"), 400, "invalid_request", "not active"},

		// These clients have no "users" rules, so they do not trust any identity provider.
		"untrusted ID token":        {"login", exchange(foreignToken, "id_token"), 400, "invalid_request", untrustedIssuerMsg},
		"untrusted access token":    {"gateway", exchange(foreignToken, "access_token"), 400, "invalid_request", untrustedIssuerMsg},
		"grant not allowed":         {"orders", exchange(foreignToken, "access_token"), 400, "unauthorized_client", "may not use the token_exchange grant"},
		"jwt-bearer without a rule": {"login", []string{"grant_type", jwtGrant, "assertion", "user alice"}, 400, "unsupported_grant_type", "send the assertion without other credentials"},
		"malformed token":           {"gateway", exchange("x", "access_token"), 400, "invalid_request", "not active"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := s.withT(t)
			w := s.post(test.client, "/oauth2/token", test.form...)
			s.wantError(w, test.status, test.code)
			if !strings.Contains(w.Body.String(), test.text) {
				t.Errorf("got %s, want it to contain %q", w.Body, test.text)
			}
		})
	}
}

// A back-channel logout revokes the session and does not require client credentials.
func TestBackChannelLogout(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	login := jsonBody(t, s.post("portal", "/oauth2/token", "grant_type", exchangeGrant, "subject_token", "user alice",
		"subject_token_type", typePrefix+"id_token", "requested_token_type", typePrefix+"refresh_token"))
	refresh := func(resp map[string]any) []string {
		token, _ := resp["refresh_token"].(string)
		return []string{"grant_type", "refresh_token", "refresh_token", token}
	}
	logout := func(parameters ...string) *http.Request {
		return request(http.MethodPost, "/oauth2/logout", encodeForm(parameters...))
	}
	s.wantError(s.send(logout("logout_token", "user alice")), http.StatusBadRequest, "invalid_request")
	s.wantError(s.send(logout("scope", "x")), http.StatusBadRequest, "invalid_request")
	next := jsonBody(t, s.post("portal", "/oauth2/token", refresh(login)...))
	if w := s.send(logout("logout_token", "logout alice\n")); w.Code != http.StatusOK {
		t.Fatalf("unexpected status %d: %s", w.Code, w.Body)
	}
	s.wantError(s.post("portal", "/oauth2/token", refresh(next)...), http.StatusBadRequest, "invalid_grant")
}
