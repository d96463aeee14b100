package httpapi_test

import (
	"net/http"
	"strings"
	"testing"
)

func TestDescriptionNamesTheCause(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	tokens := func(body string) *http.Request { return s.tokensRequest("login", body) }

	for name, c := range map[string]struct {
		request *http.Request
		ops     bool
		want    string
	}{
		"blank body":       {request: tokens("\n"), want: "the request body is empty"},
		"array":            {request: tokens("[]"), want: "must be a JSON object"},
		"Latin-1":          {request: tokens("{\"subject\":\"\xe9\"}"), want: "is not valid UTF-8"},
		"trailing comma":   {request: tokens(`{"subject":"a",}`), want: "is not valid JSON"},
		"duplicate name":   {request: tokens(`{"subject":"a","subject":"b"}`), want: "has a duplicate member name"},
		"wrong method":     {request: request(http.MethodPost, "/v1/sessions", ""), want: "this endpoint accepts DELETE, GET"},
		"unknown path":     {request: request(http.MethodGet, "/nowhere", ""), want: "see /.well-known/oauth-authorization-server"},
		"API on ops port":  {request: request(http.MethodGet, "/v1/nowhere", ""), ops: true, want: "send API requests to the public port"},
		"bad logout token": {request: request(http.MethodPost, "/oauth2/logout", "logout_token=x"), want: "the logout token was rejected"},
	} {
		handler := s.public
		if c.ops {
			handler = s.ops
		}
		if body := s.sendTo(handler, c.request).Body.String(); !strings.Contains(body, c.want) {
			t.Errorf("%s: got %s, want it to contain %q", name, body, c.want)
		}
	}
}

func TestWrongSecretIsLoggedWithoutRepetition(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	r := request(http.MethodPost, "/oauth2/token", "grant_type=client_credentials")
	r.Header.Set("Authorization", basicAuth("orders", "wrong"))
	s.wantError(s.send(r), http.StatusUnauthorized, "invalid_client")
	if log := s.log.String(); strings.Count(log, "client authentication failed") != 1 {
		t.Errorf("the log should state the failure exactly once; got %s", log)
	}
}
