package httpapi_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"signet/issuer"
	"signet/testutil/expect"
)

func TestRequestsWithoutRedis(t *testing.T) {
	t.Parallel()
	s := newSessionSite(t)
	s.change("app", entrySettings{"introspect": "true"})
	v := s.visit(tokenHolder{"alice", "laptop", "app"})
	s.redis.SetError("LOADING Redis is loading the dataset in memory")

	verify := func(token string) int {
		r := request(http.MethodGet, "/v1/verify?audience=shop", "")
		r.Header.Set("Authorization", "Bearer "+token)
		return s.server.send(r).Code
	}
	post := func(client, target string, form url.Values) (status int, body string) {
		r := request(http.MethodPost, target, form.Encode())
		r.SetBasicAuth(client, s.secrets[client])
		w := s.server.send(r)
		return w.Code, w.Body.String()
	}

	expect.Equal(t, "a session's token", verify(v.sessionChain[0]), http.StatusNoContent)
	expect.Equal(t, "an agent's token without a session", verify(v.sessionlessChain[1]), http.StatusNoContent)
	expect.Equal(t, "an agent's token for the session", verify(v.sessionChain[1]), http.StatusServiceUnavailable)

	status, _ := post("app", "/oauth2/introspect", url.Values{"token": {v.sessionChain[0]}})
	expect.Equal(t, "introspection", status, http.StatusOK)
	status, _ = post("agent", "/oauth2/token", url.Values{
		"grant_type":         {"urn:ietf:params:oauth:grant-type:token-exchange"},
		"subject_token_type": {issuer.AccessTokenType},
		"subject_token":      {v.sessionChain[0]},
	})
	expect.Equal(t, "an exchange", status, http.StatusServiceUnavailable)

	status, body := post("app", "/oauth2/revoke", url.Values{"token": {v.session.RefreshToken}})
	expect.Equal(t, "a logout", status, http.StatusServiceUnavailable)
	expect.Equal(t, "it says that it took effect", strings.Contains(body, "took effect"), true)
	expect.Equal(t, "the session's token afterward", verify(v.sessionChain[0]), http.StatusUnauthorized)
}
