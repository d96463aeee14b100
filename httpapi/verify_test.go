package httpapi_test

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"signet/audit/schematest"
	"signet/httpapi"
)

// verifyRequest returns the request that a gateway would send to /v1/verify. If token is
// empty, the Authorization header is omitted.
func verifyRequest(method, query, token string) *http.Request {
	r := request(method, "/v1/verify"+query, "")
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	return r
}

// The token under test is issued for the test API with the scope "profile mail". The
// Signet-* identity headers must be set only if the request is allowed.
func TestVerify(t *testing.T) {
	t.Parallel()
	recorder := &schematest.Recorder{}
	s := newTestServer(t, func(c *httpapi.Config) { c.Emit = recorder.Emit })
	token, refreshToken := s.login()
	recorder.Take(t) // discard the records written during login
	const audienceQuery = "?audience=https%3A%2F%2Fapi.example.com"
	const bearer = `Bearer realm="signet"`
	const invalidTokenChallenge = bearer + `, error="invalid_token", error_description="`
	for name, c := range map[string]struct {
		request   *http.Request
		status    int
		challenge string // prefix of WWW-Authenticate; empty if the header must be absent
	}{
		// Gateways use the HTTP method of the request that they are authorizing.
		"GET":     {request: verifyRequest("GET", audienceQuery, token), status: 204},
		"HEAD":    {request: verifyRequest("HEAD", audienceQuery, token), status: 204},
		"POST":    {request: verifyRequest("POST", audienceQuery, token), status: 204},
		"OPTIONS": {request: verifyRequest("OPTIONS", audienceQuery, token), status: 204},
		"QUERY":   {request: verifyRequest("QUERY", audienceQuery, token), status: 204},

		"token has the scopes": {request: verifyRequest("GET", audienceQuery+"&scope=mail+profile", token), status: 204},
		"query not escaped":    {request: verifyRequest("GET", "?audience="+api+"&scope=mail%20profile", token), status: 204},
		"token lacks a scope":  {request: verifyRequest("GET", audienceQuery+"&scope=mail+admin", token), status: 403, challenge: bearer + `, error="insufficient_scope", scope="mail admin"`},
		"another audience":     {request: verifyRequest("GET", "?audience=billing", token), status: 401, challenge: invalidTokenChallenge},
		"garbage":              {request: verifyRequest("GET", audienceQuery, "garbage"), status: 401, challenge: invalidTokenChallenge},
		"refresh token":        {request: verifyRequest("GET", audienceQuery, refreshToken), status: 401, challenge: invalidTokenChallenge},
		"no token":             {request: verifyRequest("GET", audienceQuery, ""), status: 401, challenge: bearer},
		"client secret":        {request: s.as("login", verifyRequest("GET", audienceQuery, "")), status: 401, challenge: bearer},

		// Gateway misconfigurations.
		"no audience":              {request: verifyRequest("GET", "", token), status: 400},
		"no audience and no token": {request: verifyRequest("GET", "", ""), status: 400},
		"empty audience":           {request: verifyRequest("GET", "?audience=", token), status: 400},
		"two audiences":            {request: verifyRequest("GET", audienceQuery+"&audience=billing", token), status: 400},
		"misspelled parameter":     {request: verifyRequest("GET", audienceQuery+"&scopes=admin", token), status: 400},
		"invalid scope":            {request: verifyRequest("GET", audienceQuery+"&scope=%22", token), status: 400},
		"token in the URL":         {request: verifyRequest("GET", audienceQuery+"&access_token="+token, ""), status: 400},

		// Envoy appends the original request's path and query to the configured URL. Unless
		// that URL ends in &path=, the appended text becomes part of the audience
		// parameter, which then no longer matches the token.
		"Envoy":                         {request: verifyRequest("DELETE", audienceQuery+"&path=/orders/7", token), status: 200},
		"Envoy, caller adds a scope":    {request: verifyRequest("GET", audienceQuery+"&scope=admin&path=/?x&audience=billing&scope=mail", token), status: 403, challenge: bearer},
		"Envoy, scope after path":       {request: verifyRequest("GET", audienceQuery+"&path=&scope=admin/orders", token), status: 400},
		"Envoy, anything after path":    {request: verifyRequest("GET", audienceQuery+"&path=&/orders", token), status: 400},
		"Envoy, caller's path has an &": {request: verifyRequest("GET", audienceQuery+"&path=/&path=&scope=admin", token), status: 200},
		"Envoy without &path=":          {request: verifyRequest("GET", audienceQuery+"/orders/7", token), status: 401, challenge: bearer},
	} {
		t.Run(name, func(t *testing.T) {
			w := s.withT(t).send(c.request)
			challenge := w.Header().Get("WWW-Authenticate")
			if w.Code != c.status {
				t.Fatalf("got status %d, want %d: %s", w.Code, c.status, w.Body)
			}
			if !strings.HasPrefix(challenge, c.challenge) || (challenge != "") != (c.challenge != "") {
				t.Errorf("got WWW-Authenticate %s, want %s", challenge, c.challenge)
			}
			if strings.Contains(w.Body.String(), "missing_token") && challenge != bearer {
				t.Errorf("got challenge %s, want no error code for a missing token (RFC 6750 section 3.1)", challenge)
			}
			got := map[string]string{}
			for _, name := range []string{"Signet-Subject", "Signet-Client", "Signet-Scope"} {
				got[name] = w.Header().Get(name)
			}
			want := map[string]string{"Signet-Subject": "", "Signet-Client": "", "Signet-Scope": ""}
			if c.status < 300 {
				want = map[string]string{"Signet-Subject": "user:alice", "Signet-Client": "login", "Signet-Scope": "profile%20mail"}
				if w.Body.Len() != 0 {
					t.Errorf("unexpected body %q", w.Body)
				}
			}
			if !maps.Equal(got, want) {
				t.Errorf("got headers %v, want %v", got, want)
			}
		})
	}
	if got := recorder.Take(t); len(got) != 0 {
		t.Errorf("got records %+v, want none, because any caller of the gateway could otherwise flood the record log", got)
	}
	const want204 = 7 // the first seven cases
	if n := s.metric("signet_http_requests_total", "/v1/verify", "204"); n != want204 {
		t.Errorf("counted %v responses with status 204, want %d", n, want204)
	}

	// While Redis is unavailable, Signet cannot check whether the token was revoked.
	s.redis.SetError("LOADING")
	s.wantError(s.send(verifyRequest("GET", audienceQuery, token)), 503, "temporarily_unavailable")
}

// The Signet-Subject header must be a single value, regardless of the characters in the
// subject. Both URL path decoding and form decoding must recover the original subject.
func TestVerifyEscapesHeaders(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)

	for _, subject := range []string{"user:a+b@example.com", "user: a, b;c=d ", "user:%2B%", "user:\r\nSignet-Client: admin", "user:Zoë 😀", `user:"\`} {
		body, err := json.Marshal(map[string]string{"subject": subject})
		if err != nil {
			t.Fatal(err)
		}
		resp := s.send(s.tokensRequest("login", string(body)))
		if resp.Code != http.StatusOK && strings.ContainsAny(subject, "\r\n") {
			continue // Signet does not issue tokens for such subjects
		}
		token, _ := jsonBody(t, resp)["access_token"].(string)
		header := s.send(verifyRequest("GET", "?audience="+api, token)).Header()

		value := header.Get("Signet-Subject")
		if strings.ContainsAny(value, " ,;\"\r\n") {
			t.Errorf("%q was encoded as %q, which contains a delimiter", subject, value)
		}
		if got, err := url.PathUnescape(value); err != nil || got != subject {
			t.Errorf("%q: path decoding gave %q, %v", subject, got, err)
		}
		if got, err := url.QueryUnescape(value); err != nil || got != subject {
			t.Errorf("%q: form decoding gave %q, %v", subject, got, err)
		}
		if got := header.Get("Signet-Client"); got != "login" {
			t.Errorf("%q: got Signet-Client %q, want login", subject, got)
		}
	}
}

// By default, nginx forwards the original Content-Length header but not the body. The
// server must not wait for a body that will never arrive.
func TestVerifyDoesNotWaitForBody(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	token, _ := s.login()
	head := "GET /v1/verify?audience=" + api + " HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer " + token + "\r\nContent-Type: text/plain\r\n"
	for _, framing := range []string{"Content-Length: 5\r\n", "Content-Length: 5000000\r\n", "Transfer-Encoding: chunked\r\n"} {
		want := rawResponse{status: http.StatusNoContent, closes: true}
		if got := s.sendRaw(head + framing + "\r\n"); got != want {
			t.Errorf("%s: got %+v, want %+v", framing, got, want)
		}
	}
	want := rawResponse{status: http.StatusNoContent}
	if got := s.sendRaw(head + "\r\n"); got != want {
		t.Errorf("without a body: got %+v, want %+v", got, want)
	}
}

// With cors=true, any origin may read a denial, but never with credentials. No other
// response has CORS headers, because the API or the gateway may add its own.
func TestVerifyCORS(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	token, _ := s.login()
	withoutBase := verifyRequest("GET", "?audience="+api+"&cors=true", "")
	withoutBase.Header.Set("Authorization", "DPoP "+token)

	for name, c := range map[string]struct {
		request  *http.Request
		status   int
		readable bool
	}{
		"no token":            {request: verifyRequest("GET", "?audience="+api+"&cors=true", ""), status: 401, readable: true},
		"invalid token":       {request: verifyRequest("GET", "?audience="+api+"&cors=true&path=/", "garbage"), status: 401, readable: true},
		"missing scope":       {request: verifyRequest("GET", "?audience="+api+"&cors=true&scope=admin", token), status: 403, readable: true},
		"DPoP without base":   {request: withoutBase, status: 401, readable: true},
		"allowed":             {request: verifyRequest("GET", "?audience="+api+"&cors=true", token), status: 204},
		"no parameter":        {request: verifyRequest("GET", "?audience="+api, "garbage"), status: 401},
		"in the caller's URL": {request: verifyRequest("GET", "?audience="+api+"&path=/?&cors=true", "garbage"), status: 401},
		"another value":       {request: verifyRequest("GET", "?audience="+api+"&cors=false", token), status: 400},
	} {
		c.request.Header.Set("Origin", "https://app.example.com")
		w := s.send(c.request)
		got, want := map[string]string{}, map[string]string{}
		for header, values := range w.Header() {
			if strings.HasPrefix(header, "Access-Control-") {
				got[header] = strings.Join(values, "\n")
			}
		}
		if c.readable {
			want = map[string]string{"Access-Control-Allow-Origin": "*", "Access-Control-Expose-Headers": "WWW-Authenticate, DPoP-Nonce"}
		}
		if w.Code != c.status || !maps.Equal(got, want) {
			t.Errorf("%s: got %d with %v, want %d with %v", name, w.Code, got, c.status, want)
		}
	}
}

func TestVerifyLogsOnlyAllowedToken(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	token := signedBy(t, s.vault, nil)
	for query, want := range map[string]any{"": "t1", "&path=/orders": "t1", "&scope=admin": nil} {
		t.Run(query, func(t *testing.T) {
			s.withT(t).send(verifyRequest(http.MethodGet, "?audience="+api+query, token))
			lines := s.accessLog()
			if line := lines[len(lines)-1]; line["allowed_token_id"] != want || line["token_id"] != nil {
				t.Errorf("got %v, want allowed_token_id %v and no token_id", line, want)
			}
		})
	}
}
