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
		"act":       map[string]any{"sub": "helpdesk"},
		"may_act":   map[string]any{"sub": "another-client"},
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

// This test follows the table in docs/token-exchange.md. Only the client "listing" has a claims
// setting.
func TestWhatSubjectTokenPassesOn(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		token   func(s *federationServer, client string) string
		client  string
		session bool

		wantScope    string
		wantCopied   bool
		wantRejected bool
	}{
		"Signet, listed":     {token: restrictedSignetToken, client: "listing", wantScope: "read", wantCopied: true},
		"Signet, unlisted":   {token: restrictedSignetToken, client: "plain", wantScope: "read"},
		"provider, listed":   {token: restrictedProviderToken, client: "listing", wantScope: "read write", wantCopied: true},
		"provider, unlisted": {token: restrictedProviderToken, client: "plain", wantScope: "read write"},
		"session, listed":    {token: restrictedProviderToken, client: "listing", session: true, wantScope: "read write"},
		"ID-JAG, listed":     {token: restrictedIDJAG, client: "listing", wantScope: "read", wantCopied: true},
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
			var wantActor any = map[string]any{"sub": c.client}
			if c.session {
				form = append(form, "requested_token_type", typePrefix+"refresh_token")
				wantActor = nil
			}

			w := s.post(c.client, "/oauth2/token", form...)

			if c.wantRejected {
				s.wantErrorText(w, http.StatusBadRequest, "invalid_request", "authorization_details claim would be dropped")
				return
			}
			if w.Code != http.StatusOK {
				t.Fatalf("got status %d, want 200: %s", w.Code, w.Body)
			}
			got := tokenClaims(t, jsonBody(t, w)["access_token"])
			expect.Equal[any](t, "scope", got["scope"], c.wantScope)
			expect.Equal(t, "has authorization_details", got[detailsParam] != nil, c.wantCopied)
			expect.Equal(t, "has groups", got["groups"] != nil, c.wantCopied)
			expect.Equal(t, "act", got["act"], wantActor)
			expect.Equal(t, "may_act", got["may_act"], nil)
			expect.Equal(t, "expires with the subject token", got["exp"] == tokenClaims(t, token)["exp"], !c.session)
		})
	}
}
