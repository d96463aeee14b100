package httpapi_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"signet/testutil"
	"signet/testutil/expect"
)

// newLoginServer returns a server whose only client is a login service with the given settings.
func newLoginServer(t *testing.T, settings string) *federationServer {
	t.Helper()
	s := newFederationServer(t)
	s.setLogin(settings)
	return s
}

func (s *federationServer) setLogin(settings string) {
	s.t.Helper()
	s.setClients(map[string]string{"login": `grants: [issue, refresh_token], subjects: ["user:*"], scopes: [read, admin], sessions: own, ` + settings})
}

// requestToken sends the members of a JSON object to /v1/tokens.
func (s *federationServer) requestToken(members string) *httptest.ResponseRecorder {
	s.t.Helper()
	return s.send(s.tokensRequest("login", "{"+members+"}"))
}

// startSession returns the refresh token of a login that has the given members too.
func (s *federationServer) startSession(members string) string {
	s.t.Helper()
	w := s.requestToken(`"subject": "user:alice", "refresh": true, ` + members)
	token, ok := jsonBody(s.t, w)["refresh_token"].(string)
	if !ok {
		s.t.Fatalf("got status %d, want a session: %s", w.Code, w.Body)
	}
	return token
}

func TestEmptyScopeGivesNoScope(t *testing.T) {
	t.Parallel()
	s := newLoginServer(t, "")
	for _, empty := range []string{`"scope": ""`, `"scope": " "`} {
		_, claims := s.parseTokens(s.requestToken(`"subject": "user:alice", "refresh": true, ` + empty))
		expect.Equal(t, "scope at the login", claims["scope"], nil)

		_, claims = s.parseTokens(s.refresh("login", s.startSession(empty)))
		expect.Equal(t, "scope of that session", claims["scope"], nil)

		next, claims := s.parseTokens(s.requestToken(`"refresh_token": "` + s.startSession(`"scope": null`) + `", ` + empty))
		expect.Equal(t, "scope in a refresh", claims["scope"], nil)

		_, claims = s.parseTokens(s.post("login", "/oauth2/token", "grant_type", "refresh_token", "refresh_token", next, "scope", ""))
		expect.Equal(t, "scope with an empty form parameter", claims["scope"], "read admin")

		batch := s.requestToken(`"tokens": [{"subject": "user:alice", ` + empty + `}]`).Body.String()
		if !strings.Contains(batch, "access_token") || strings.Contains(batch, `"scope"`) {
			t.Errorf("got %s, want a batch with a token that has no scope", batch)
		}
	}
}

func TestEmptyRestrictionIsRejected(t *testing.T) {
	t.Parallel()
	s := newLoginServer(t, "")
	login, refresh := `"subject": "user:alice", `, `"refresh_token": "`+s.startSession(`"ttl": null`)+`", `
	for members, code := range map[string]string{
		login + `"audience": []`:     "invalid_target",
		login + `"audience": [""]`:   "invalid_target",
		login + `"audience": {}`:     "invalid_request",
		login + `"ttl": ""`:          "invalid_request",
		login + `"scope": []`:        "invalid_request",
		refresh + `"audience": [  ]`: "invalid_target",
	} {
		t.Run(members[strings.LastIndex(members, ", "):], func(t *testing.T) {
			t.Parallel()
			s.withT(t).wantError(s.withT(t).send(s.tokensRequest("login", "{"+members+"}")), http.StatusBadRequest, code)
		})
	}
}

// A token without a scope is unrestricted at some APIs, so only a login service may ask for one.
func TestFormCannotRemoveScope(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	s.wantError(s.post("orders", "/oauth2/token", "grant_type", "client_credentials", "scope", " "), http.StatusBadRequest, "invalid_scope")

	r := s.tokensRequest("login", goodJSON)
	r.URL.RawQuery = encodeForm("scope[]", "mail")
	s.wantError(s.send(r), http.StatusBadRequest, "invalid_scope")
}

func TestRequestCannotLengthenToken(t *testing.T) {
	t.Parallel()
	s := newLoginServer(t, "")
	s.wantErrorText(s.requestToken(`"subject": "user:alice", "ttl": "301s"`), http.StatusBadRequest, "invalid_request", "maximum of 5m")
	expect.Equal(t, "expires_in", jsonBody(t, s.requestToken(`"subject": "user:alice", "ttl": "5m"`))["expires_in"], 300.0)

	s.setLogin("ttl: 1h")
	expect.Equal(t, "expires_in", jsonBody(t, s.requestToken(`"subject": "user:alice", "ttl": "1h"`))["expires_in"], 3600.0)
}

func TestSessionKeepsTTLAndRing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		login, laterEntry string
		wantSeconds       float64
		wantAlgorithm     string
	}{
		"both":              {`"ttl": "1m", "ring": "fast"`, "", 60, "EdDSA"},
		"longer entry":      {`"ttl": "5m"`, "ttl: 1h", 300, "ES256"},
		"shorter entry":     {`"ttl": "2m"`, "ttl: 1m", 60, "ES256"},
		"ring not allowed":  {`"ring": "fast"`, "ring: main", 300, "ES256"},
		"neither requested": {`"ttl": null`, "ttl: 1h, ring: fast", 3600, "EdDSA"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newLoginServer(t, "")
			refreshToken := s.startSession(`"label": "Firefox", ` + c.login)
			s.setLogin(c.laterEntry)

			for range 2 {
				response := jsonBody(t, s.refresh("login", refreshToken))
				refreshToken, _ = response["refresh_token"].(string)
				access, _ := response["access_token"].(string)
				expect.Equal[any](t, "expires_in", response["expires_in"], c.wantSeconds)
				expect.Equal[any](t, "alg", testutil.TokenJSON[map[string]any](t, access, 0)["alg"], c.wantAlgorithm)
			}
			list := s.send(s.as("login", request(http.MethodGet, "/v1/sessions?subject=user%3Aalice", ""))).Body.String()
			if !strings.Contains(list, `"label":"Firefox"`) {
				t.Errorf("got %s, want the label alone", list)
			}
		})
	}
}

func TestRefreshDoesNotDropDetails(t *testing.T) {
	t.Parallel()
	s := newLoginServer(t, "claims: [authorization_details]")
	refreshToken := s.startSession(`"claims": {"authorization_details": ` + allDetails + "}")
	withDetails := func(details string) *httptest.ResponseRecorder {
		return s.requestToken(`"refresh_token": "` + refreshToken + `", "claims": {"authorization_details": ` + details + "}")
	}

	s.wantErrorText(s.refresh("login", refreshToken), http.StatusBadRequest, "invalid_authorization_details", "/v1/tokens")
	s.wantError(withDetails("null"), http.StatusBadRequest, "invalid_authorization_details")
	wantDetails(t, withDetails(jsonArray(readFoo)), jsonArray(readFoo), "")

	unrestricted := s.startSession(`"claims": {"authorization_details": null}`)
	s.wantError(s.post("login", "/oauth2/token", "grant_type", "refresh_token", "refresh_token", unrestricted, detailsParam, allDetails),
		http.StatusBadRequest, "invalid_authorization_details")
	s.parseTokens(s.refresh("login", unrestricted))

	// No request could refresh the session now, so the user must be told to log in again.
	s.setLogin("")
	s.wantError(s.refresh("login", refreshToken), http.StatusBadRequest, "invalid_grant")
}

func TestRefreshDoesNotDropDetailsOfEarlierRefresh(t *testing.T) {
	t.Parallel()
	s := newLoginServer(t, "claims: [authorization_details]")
	withDetails := func(refreshToken string) *httptest.ResponseRecorder {
		return s.requestToken(`"refresh_token": "` + refreshToken + `", "claims": {"authorization_details": ` + allDetails + "}")
	}

	refreshToken, _ := s.parseTokens(withDetails(s.startSession(`"label": "Firefox"`)))

	s.wantError(s.refresh("login", refreshToken), http.StatusBadRequest, "invalid_authorization_details")
	wantDetails(t, withDetails(refreshToken), allDetails, "")
}

func TestRefreshTokenHasNoAudience(t *testing.T) {
	t.Parallel()
	s := newLoginServer(t, "introspect: true")

	got := jsonBody(t, s.post("login", "/oauth2/introspect", "token", s.startSession(`"scope": "read"`)))

	expect.Equal(t, "sub", got["sub"], "user:alice")
	if audience, ok := got["aud"]; ok {
		t.Errorf("got aud %v, want none", audience)
	}
}
