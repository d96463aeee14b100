package httpapi_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"signet/clients"
	"signet/httpapi"
	"signet/testutil"
	"signet/testutil/expect"
)

// newExpiryServer returns a server, and a function that gives a client's secret an expiry in
// place of any earlier call's.
func newExpiryServer(t *testing.T) (s *testServer, setExpiry func(id, date string)) {
	t.Helper()
	var registry *clients.Registry
	s = newTestServer(t, func(c *httpapi.Config) { registry = c.Clients })
	original := string(testutil.ReadFile(t, s.clientsFile))
	return s, func(id, date string) {
		hash := `"` + clients.Hash(s.secrets[id]) + `"`
		testutil.WriteFile(t, s.clientsFile, strings.Replace(original, hash, "{hash: "+hash+", expires: "+date+"}", 1))
		if err := registry.Reload(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOnlyTheLogTellsExpiredSecretFromWrongSecret(t *testing.T) {
	t.Parallel()
	s, setExpiry := newExpiryServer(t)
	secret := s.secrets["orders"]
	setExpiry("orders", "2020-01-31")

	for name, send := range map[string]func(secret string) *httptest.ResponseRecorder{
		"Basic": func(secret string) *httptest.ResponseRecorder {
			return s.send(setHeader(tokenFormRequest("grant_type=client_credentials"), "Authorization", basicAuth("orders", secret)))
		},
		"form with a newline": func(secret string) *httptest.ResponseRecorder {
			return s.send(tokenFormRequest("grant_type=client_credentials&client_id=orders&client_secret=" + secret + "%0A"))
		},
	} {
		wrong := send("wrong")
		s.wantCause(name, "wrong_secret")
		expired := send(secret)
		s.wantCause(name, "expired_secret")

		const challenge = "WWW-Authenticate"
		expect.Equal(t, name+": status", expired.Code, wrong.Code)
		expect.Equal(t, name+": body", expired.Body.String(), wrong.Body.String())
		expect.Equal(t, name+": challenge", expired.Header().Get(challenge), wrong.Header().Get(challenge))
		if !strings.Contains(expired.Body.String(), "wrong or expired") {
			t.Errorf("%s: got %s, want expiry named as a possible cause", name, expired.Body)
		}

		lines := s.accessLog()
		if got, want := lines[len(lines)-1]["credential"], clients.PlaintextSecretName(secret); got != want {
			t.Errorf("%s: logged the credential %v, want %s", name, got, want)
		}
	}
}

func TestUnknownClientGetsResponseOfExpiredSecret(t *testing.T) {
	t.Parallel()
	s, setExpiry := newExpiryServer(t)
	setExpiry("orders", "2020-01-31")
	send := func(id string) *httptest.ResponseRecorder {
		return s.send(setHeader(tokenFormRequest("grant_type=client_credentials"), "Authorization", basicAuth(id, s.secrets["orders"])))
	}
	if unknown, expired := send("absent"), send("orders"); unknown.Code != expired.Code || unknown.Body.String() != expired.Body.String() {
		t.Errorf("got %d %s, want %d %s", unknown.Code, unknown.Body, expired.Code, expired.Body)
	}
}

func TestExpiredSecretBlocksSessionButRevokesNothing(t *testing.T) {
	t.Parallel()
	s, setExpiry := newExpiryServer(t)
	accessToken, refreshToken := s.login()
	refresh := func() *httptest.ResponseRecorder {
		return s.post("login", "/oauth2/token", "grant_type", "refresh_token", "refresh_token", refreshToken)
	}

	setExpiry("login", "2020-01-31")
	s.wantError(refresh(), http.StatusUnauthorized, "invalid_client")
	s.wantError(s.post("login", "/oauth2/revoke", "token", refreshToken), http.StatusUnauthorized, "invalid_client")
	s.wantError(s.send(s.as("login", request(http.MethodGet, "/v1/sessions?subject=user:alice", ""))), http.StatusUnauthorized, "invalid_client")
	if w := s.send(gatewayRequest("Bearer "+accessToken, "")); w.Code != http.StatusNoContent {
		t.Errorf("verifying the access token: got status %d: %s", w.Code, w.Body)
	}

	setExpiry("login", "9000-01-31")
	if w := refresh(); w.Code != http.StatusOK {
		t.Errorf("refreshing after the expiry was postponed: got status %d: %s", w.Code, w.Body)
	}
}
