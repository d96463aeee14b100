package httpapi_test

import (
	"net/http"
	"testing"

	"signet/testutil/expect"
)

func TestScopeClaimLimitsTokenAndSession(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	s.setClients(map[string]string{
		"agent": "grants: [token_exchange, refresh_token], scopes: [read, write], users: [{issuer: okta, audience: portal, scope_claim: scp}]",
	})

	for _, scp := range []any{"openid read", []string{"read", "not write"}} {
		refreshToken, claims := s.logIn("agent", s.okta.idToken("alice", 0, map[string]any{"scp": scp, "scope": "write"}))
		expect.Equal(t, "scope", claims["scope"], any("read"))

		w := s.post("agent", "/oauth2/token", "grant_type", "refresh_token", "refresh_token", refreshToken, "scope", "write")
		s.wantError(w, http.StatusBadRequest, "invalid_scope")
	}

	for _, scp := range []any{nil, "", " ", []string{}, []string{""}, []any{"read", 1}, true} {
		w := s.exchange("agent", s.okta.idToken("alice", 0, map[string]any{"scp": scp, "scope": "read"}), false)
		s.wantErrorText(w, http.StatusBadRequest, "invalid_request", "scp claim")
	}
}
