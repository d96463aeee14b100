package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"signet/audit"
	"signet/httpapi"
)

func TestRevokeStripsAuthSchemeAndQuotes(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	for _, format := range []string{"Bearer %s", "bEARER  %s", "DPoP %s", "dpop %s", `"%s"`, "'%s'\n", `"Bearer %s"`, `Bearer "%s"`, "Bearer Bearer %s"} {
		access, refreshToken := s.login()
		for _, token := range []string{access, refreshToken} {
			wrapped := fmt.Sprintf(format, token)
			if !s.isActive(token, "") || s.isActive(wrapped, "") {
				t.Errorf("%q: want introspection to accept only the bare token", format)
			}
			if w := s.post("login", "/oauth2/revoke", "token", wrapped); w.Code != http.StatusOK || s.isActive(token, "") {
				t.Errorf("%q: got status %d, want 200 and the token revoked", format, w.Code)
			}
		}
	}
	s.wantError(s.post("login", "/oauth2/revoke", "token", `""`), http.StatusBadRequest, "invalid_request")
}

func TestJWTBearerParameters(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)

	for name, test := range map[string]struct {
		form []string
		want int
	}{
		"access token":        {[]string{"requested_token_type", typePrefix + "access_token"}, 200},
		"JWT":                 {[]string{"requested_token_type", typePrefix + "jwt"}, 200},
		"refresh token":       {[]string{"requested_token_type", typePrefix + "refresh_token"}, 400},
		"ID token":            {[]string{"requested_token_type", typePrefix + "id_token"}, 400},
		"actor type missing":  {[]string{"actor_token", "x"}, 400},
		"actor token missing": {[]string{"actor_token_type", typePrefix + "jwt"}, 400},
	} {
		if w := s.post("portal", "/oauth2/token", append(test.form, "grant_type", jwtGrant, "assertion", "user alice")...); w.Code != test.want {
			t.Errorf("%s: got status %d, want %d: %s", name, w.Code, test.want, w.Body)
		}

		if test.form[0] == "actor_token" {
			continue // a request with an actor_token is never a workload grant
		}

		// In a workload grant, the assertion or subject_token authenticates the client.
		for _, grant := range [][]string{{"grant_type", jwtGrant, "assertion"}, {"grant_type", exchangeGrant, "subject_token"}} {
			form := encodeForm(append(grant, "workload-token:orders", test.form[0], test.form[1])...)
			if w := s.send(request(http.MethodPost, "/oauth2/token", form)); w.Code != test.want {
				t.Errorf("%s, in a workload grant sent as %s: got status %d, want %d: %s", name, grant[2], w.Code, test.want, w.Body)
			}
		}
	}
}

func TestJWTBearerActorMustBeTheClient(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	for owner, want := range map[string]int{"portal": http.StatusOK, "orders": http.StatusBadRequest} {
		actor, _ := jsonBody(t, s.post(owner, "/oauth2/token", "grant_type", "client_credentials"))["access_token"].(string)
		w := s.post("portal", "/oauth2/token", "grant_type", jwtGrant, "assertion", "user alice", "actor_token", actor, "actor_token_type", typePrefix+"jwt")
		if w.Code != want {
			t.Errorf("actor %s: got status %d, want %d: %s", owner, w.Code, want, w.Body)
		}
	}
}

func TestErrorFormatWithIssuerPath(t *testing.T) {
	t.Parallel()
	const oauth, problem = "application/json", "application/problem+json"
	for _, base := range []string{"/v1", "/v", "/v1/auth", "/api/v1"} {
		s := newTestServer(t, func(c *httpapi.Config) { c.Issuer = issuerURL + base })
		for path, want := range map[string]string{
			"/oauth2/token": oauth, "/.well-known/jwks.json": oauth,
			"/v1/tokens": problem, "/v1/jwts/a": problem, "/v1/sessions": problem, "/v1/sessions/a": problem, "/v1/verify": problem, "/v1/unknown": problem,
		} {
			for _, target := range []string{path, base + path} {
				if got := s.send(request(http.MethodPost, target, "")).Header().Get("Content-Type"); got != want {
					t.Errorf("issuer path %s, POST %s: got %s, want %s", base, target, got, want)
				}
			}
		}
	}
}

func TestMisplacedSecretsAreNotLogged(t *testing.T) {
	t.Parallel()
	var records []audit.Record
	s := newTestServer(t, func(c *httpapi.Config) { c.Emit = func(r audit.Record) { records = append(records, r) } })
	_, refreshToken := s.login()
	for _, secret := range []string{refreshToken, s.secrets["orders"]} {
		req := request(http.MethodPost, "/oauth2/token", "")
		req.Header.Set("Authorization", basicAuth(secret, ""))
		req.Header.Set("X-Request-Id", secret)
		s.wantError(s.send(req), http.StatusUnauthorized, "invalid_client")
		s.wantError(s.send(s.tokensRequest("login", `{"subject":"user:a","claims":{"`+secret+`":1}}`)), http.StatusForbidden, "access_denied")
		if output := s.log.String() + fmt.Sprint(records); strings.Contains(output, secret[:20]) {
			t.Errorf("the log or records contain %s: %s", secret, output)
		}
	}
}
