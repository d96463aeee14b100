package httpapi_test

import (
	"encoding/json"
	"maps"
	"net/http"
	"testing"
	"time"

	"signet/testutil/expect"
)

// Each kind of subject token has these claims, the scope read, and a lifetime of two minutes.
var restrictiveClaims = map[string]any{
	detailsParam: []any{map[string]any{"type": "path"}},
	"groups":     []string{"admin"},
}

func restrictedSignetToken(s *federationServer, _ string) string {
	s.t.Helper()
	body, err := json.Marshal(map[string]any{"subject": "user:alice", "scope": "read", "claims": restrictiveClaims})
	if err != nil {
		s.t.Fatal(err)
	}
	token, _ := jsonBody(s.t, s.send(s.tokensRequest("login", string(body))))["access_token"].(string)
	return token
}

func restrictedProviderToken(s *federationServer, client string) string {
	s.t.Helper()
	claims := map[string]any{
		"aud":       issuerURL,
		"client_id": client,
		"exp":       time.Now().Add(2 * time.Minute).Unix(),
		"scope":     "read",
	}
	maps.Copy(claims, restrictiveClaims)
	return s.okta.idToken("alice", 0, claims)
}

func restrictedIDJAG(s *federationServer, client string) string {
	s.t.Helper()
	key, set := newTypedSigningKey(s.t, "oauth-id-jag+jwt")
	s.okta.signer = key
	s.okta.jwks.Store(&set)
	return restrictedProviderToken(s, client)
}

// This test follows the table in docs/integrate/token-exchange.md. Only the client "listing" has a claims
// setting.
func TestWhatSubjectTokenPassesOn(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		token   func(s *federationServer, client string) string
		client  string
		session bool

		wantRejected bool
	}{
		"Signet, listed":     {token: restrictedSignetToken, client: "listing"},
		"Signet, unlisted":   {token: restrictedSignetToken, client: "plain", wantRejected: true},
		"provider, listed":   {token: restrictedProviderToken, client: "listing"},
		"provider, unlisted": {token: restrictedProviderToken, client: "plain", wantRejected: true},
		"session, listed":    {token: restrictedProviderToken, client: "listing", session: true, wantRejected: true},
		"ID-JAG, listed":     {token: restrictedIDJAG, client: "listing"},
		"ID-JAG, unlisted":   {token: restrictedIDJAG, client: "plain", wantRejected: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newFederationServer(t)
			const common = `grants: [token_exchange, refresh_token], exchanges: ["` + api + `"], users: [{issuer: okta}], scopes: [read, write]`
			s.setClients(map[string]string{
				"listing": common + ", claims: [authorization_details, groups]",
				"plain":   common,
				"login":   `grants: [issue], subjects: ["user:*"], scopes: [read], ttl: 2m, claims: [authorization_details, groups]`,
			})
			token := c.token(s, c.client)
			form := []string{"grant_type", exchangeGrant, "subject_token", token, "subject_token_type", typePrefix + "jwt"}
			if c.session {
				form = append(form, "requested_token_type", typePrefix+"refresh_token")
			}

			w := s.post(c.client, "/oauth2/token", form...)

			if c.wantRejected {
				s.wantErrorText(w, http.StatusBadRequest, "invalid_request", "authorization_details claim")
				return
			}
			if w.Code != http.StatusOK {
				t.Fatalf("got status %d, want 200: %s", w.Code, w.Body)
			}
			got := tokenClaims(t, jsonBody(t, w)["access_token"])
			expect.Equal(t, "scope", got["scope"], "read")
			expect.Equal(t, detailsParam, got[detailsParam], restrictiveClaims[detailsParam])
			expect.Equal(t, "has groups", got["groups"] != nil, true)
			expect.Equal[any](t, "act", got["act"], map[string]any{"sub": c.client})
			expect.Equal(t, "exp", got["exp"], tokenClaims(t, token)["exp"])
		})
	}
}

func TestWhenProviderScopeLimitsToken(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	s.setClients(map[string]string{"app": "grants: [token_exchange], users: [{issuer: okta}, {issuer: okta, audience: portal}], scopes: [profile, read, write]"})
	const all = "profile read write"
	for _, c := range []struct {
		audience                   string
		scope                      any
		wantExchanged, wantAsGrant any // nil for a rejection
	}{
		{issuerURL, nil, all, all},
		{issuerURL, "read", "read", "read"},
		{issuerURL, []string{"openid", "read"}, "read", "read"},
		{issuerURL, "openid profile", all, "profile"},
		{issuerURL, "delete", nil, nil},
		{issuerURL, "", nil, nil},
		{issuerURL, 7, nil, nil},
		{"portal", "read", all, "read"},
	} {
		token := s.okta.idToken("alice", 0, map[string]any{"aud": c.audience, "scope": c.scope})
		exchanged := jsonBody(t, s.exchange("app", token, false))["scope"]
		asGrant := jsonBody(t, s.post("app", "/oauth2/token", "grant_type", jwtGrant, "assertion", token))["scope"]
		if exchanged != c.wantExchanged || asGrant != c.wantAsGrant {
			t.Errorf("%+v: got %v from an exchange and %v from jwt-bearer", c, exchanged, asGrant)
		}
	}
}

func TestPhoneAndAddressLimitOnlyIfListed(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	s.setClients(map[string]string{"app": "grants: [token_exchange], users: [{issuer: okta}], scopes: [address, payments]"})
	for granted, want := range map[string]any{
		"openid profile phone": "address payments",
		"phone":                "address payments",
		"address":              "address",
		"openid phone address": "address",
		"phone delete":         nil,
	} {
		t.Run(granted, func(t *testing.T) {
			w := s.exchange("app", s.okta.idToken("alice", 0, map[string]any{"aud": issuerURL, "scope": granted}), false)

			expect.Equal(t, "scope", jsonBody(t, w)["scope"], want)
		})
	}
}

func TestWhenScpLimitsToken(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	s.setClients(map[string]string{"app": "grants: [token_exchange], users: [{issuer: okta}, {issuer: okta, audience: portal}], scopes: [profile, read, write]"})
	const all = "profile read write"
	for name, c := range map[string]struct {
		claims map[string]any
		want   string
	}{
		"Okta's array":           {map[string]any{"aud": issuerURL, "scp": []string{"openid", "read"}}, "read"},
		"Entra ID's string":      {map[string]any{"aud": issuerURL, "scp": "write other"}, "write"},
		"only login scopes":      {map[string]any{"aud": issuerURL, "scp": "openid profile"}, all},
		"the provider's scopes":  {map[string]any{"aud": issuerURL, "scp": "openid profile groups"}, all},
		"another audience":       {map[string]any{"aud": "portal", "scp": "read"}, all},
		"login scopes in scope":  {map[string]any{"aud": issuerURL, "scp": "read", "scope": "openid"}, "read"},
		"scope takes precedence": {map[string]any{"aud": issuerURL, "scp": "read", "scope": "write"}, "write"},
	} {
		t.Run(name, func(t *testing.T) {
			w := s.exchange("app", s.okta.idToken("alice", 0, c.claims), false)

			expect.Equal[any](t, "scope", jsonBody(t, w)["scope"], c.want)
		})
	}
}

func TestProviderScopeAddsNothingWithoutScopeClaim(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	s.setClients(map[string]string{"app": `grants: [token_exchange, refresh_token], users: [{issuer: okta}], scopes: [read, write, "admin:*"]`})
	token := s.okta.idToken("alice", 0, map[string]any{"aud": issuerURL, "scope": "read admin:all"})

	grant := []string{"grant_type", jwtGrant, "assertion", token}
	expect.Equal(t, "default scope", jsonBody(t, s.post("app", "/oauth2/token", grant...))["scope"], "read")
	expect.Equal(t, "requested scope", jsonBody(t, s.post("app", "/oauth2/token", append(grant, "scope", "admin:all")...))["scope"], "admin:all")

	refreshToken, _ := s.logIn("app", token)
	_, claims := s.parseTokens(s.post("app", "/oauth2/token", "grant_type", "refresh_token", "refresh_token", refreshToken, "scope", "read write"))
	expect.Equal(t, "scope of a refresh that repeats more than was granted", claims["scope"], "read")
}

func TestProviderSessionKeepsDetails(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	s.setClients(map[string]string{"app": "grants: [token_exchange, refresh_token, issue], users: [{issuer: okta}], scopes: [read], claims: [authorization_details, groups]"})

	refreshToken, claims := s.logIn("app", restrictedProviderToken(s, "app"))

	expect.Equal(t, detailsParam, claims[detailsParam], restrictiveClaims[detailsParam])
	expect.Equal(t, "groups", claims["groups"], nil)
	s.wantError(s.refresh("app", refreshToken), http.StatusBadRequest, "invalid_authorization_details")
}
