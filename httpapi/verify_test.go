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

// verifyRequest returns the request by which a gateway asks whether a caller with this token may
// pass. token is "" if the caller had none.
func verifyRequest(method, query, token string) *http.Request {
	r := request(method, "/v1/verify"+query, "")
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	return r
}

// TestVerify checks the answers that gateways get about a token for the audience api with the scope
// "profile mail". Only if the caller may pass, the headers of the answer say whose token it is.
func TestVerify(t *testing.T) {
	t.Parallel()
	notes := &schematest.Recorder{}
	s := newTestServer(t, func(c *httpapi.Config) { c.Emit = notes.Emit })
	token, refreshToken := s.login()
	notes.Take(t) // the records of the login do not count
	const ours = "?audience=https%3A%2F%2Fapi.example.com"
	const bearer = `Bearer realm="signet"`
	const invalid = bearer + `, error="invalid_token", error_description="`
	for name, c := range map[string]struct {
		request   *http.Request
		status    int
		challenge string // how WWW-Authenticate begins; "" = the answer has none
	}{
		// Gateways use the method of their caller.
		"GET":     {request: verifyRequest("GET", ours, token), status: 204},
		"HEAD":    {request: verifyRequest("HEAD", ours, token), status: 204},
		"POST":    {request: verifyRequest("POST", ours, token), status: 204},
		"OPTIONS": {request: verifyRequest("OPTIONS", ours, token), status: 204},
		"QUERY":   {request: verifyRequest("QUERY", ours, token), status: 204},

		"scope":             {request: verifyRequest("GET", ours+"&scope=mail+profile", token), status: 204},
		"query not escaped": {request: verifyRequest("GET", "?audience="+api+"&scope=mail%20profile", token), status: 204},
		"scope missing":     {request: verifyRequest("GET", ours+"&scope=mail+admin", token), status: 403, challenge: bearer + `, error="insufficient_scope", scope="mail admin"`},
		"another audience":  {request: verifyRequest("GET", "?audience=billing", token), status: 401, challenge: invalid},
		"garbage":           {request: verifyRequest("GET", ours, "garbage"), status: 401, challenge: invalid},
		"refresh token":     {request: verifyRequest("GET", ours, refreshToken), status: 401, challenge: invalid},
		"no token":          {request: verifyRequest("GET", ours, ""), status: 401, challenge: bearer},
		"client's secret":   {request: s.as("login", verifyRequest("GET", ours, "")), status: 401, challenge: bearer},

		// Mistakes in the gateway's URL.
		"no audience":              {request: verifyRequest("GET", "", token), status: 400},
		"no audience and no token": {request: verifyRequest("GET", "", ""), status: 400},
		"empty audience":           {request: verifyRequest("GET", "?audience=", token), status: 400},
		"two audiences":            {request: verifyRequest("GET", ours+"&audience=billing", token), status: 400},
		"misspelt parameter":       {request: verifyRequest("GET", ours+"&scopes=admin", token), status: 400},
		"invalid scope":            {request: verifyRequest("GET", ours+"&scope=%22", token), status: 400},
		"token in the URL":         {request: verifyRequest("GET", ours+"&access_token="+token, ""), status: 400},

		// Envoy appends its caller's path and query to a URL that should end with &path=. Without &path=,
		// the caller's path becomes a part of the audience, for which the token is not valid.
		"Envoy":                      {request: verifyRequest("DELETE", ours+"&path=/orders/7", token), status: 200},
		"Envoy, caller adds a scope": {request: verifyRequest("GET", ours+"&scope=admin&path=/?x&audience=billing&scope=mail", token), status: 403, challenge: bearer},
		"Envoy without &path=":       {request: verifyRequest("GET", ours+"/orders/7", token), status: 401, challenge: bearer},
	} {
		t.Run(name, func(t *testing.T) {
			w := s.reportingTo(t).send(c.request)
			challenge := w.Header().Get("WWW-Authenticate")
			if w.Code != c.status {
				t.Fatalf("status %d, want %d: %s", w.Code, c.status, w.Body)
			}
			if !strings.HasPrefix(challenge, c.challenge) || (challenge != "") != (c.challenge != "") {
				t.Errorf("WWW-Authenticate %s, want %s", challenge, c.challenge)
			}
			if strings.Contains(w.Body.String(), "missing_token") && challenge != bearer {
				t.Errorf("without a token WWW-Authenticate must have no error code (RFC 6750 section 3.1): %s", challenge)
			}
			got := map[string]string{}
			for _, name := range []string{"Signet-Subject", "Signet-Client", "Signet-Scope"} {
				got[name] = w.Header().Get(name)
			}
			want := map[string]string{"Signet-Subject": "", "Signet-Client": "", "Signet-Scope": ""}
			if c.status < 300 {
				want = map[string]string{"Signet-Subject": "user:alice", "Signet-Client": "login", "Signet-Scope": "profile%20mail"}
				if w.Body.Len() != 0 {
					t.Errorf("body %q", w.Body)
				}
			}
			if !maps.Equal(got, want) {
				t.Errorf("headers %v, want %v", got, want)
			}
		})
	}
	if got := notes.Take(t); len(got) != 0 {
		t.Errorf("recorded %+v: any visitor of a gateway could fill the records", got)
	}
	const answered204 = 7 // in the first seven cases of the table
	if n := s.metric("signet_http_requests_total", "/v1/verify", "204"); n != answered204 {
		t.Errorf("%v answers 204 are counted, want %d", n, answered204)
	}

	// While Redis cannot answer, nobody knows whether the token was revoked.
	s.redis.SetError("LOADING")
	s.wantRefusal(s.send(verifyRequest("GET", ours, token)), 503, "temporarily_unavailable")
}

// TestVerifyEscapesHeaders checks that a gateway gets the right subject, whatever characters it has.
// The header must be a single plain value, from which decoders for paths and decoders for forms get
// the same text.
func TestVerifyEscapesHeaders(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	for _, subject := range []string{"user:a+b@example.com", "user: a, b;c=d ", "user:%2B%", "user:\r\nSignet-Client: admin", "user:Zoë 😀", `user:"\`} {
		body, err := json.Marshal(map[string]string{"subject": subject})
		if err != nil {
			t.Fatal(err)
		}
		issued := s.send(s.tokensRequest("login", string(body)))
		if issued.Code != http.StatusOK && strings.ContainsAny(subject, "\r\n") {
			continue // no token can have such a subject
		}
		token, _ := jsonBody(t, issued)["access_token"].(string)
		header := s.send(verifyRequest("GET", "?audience="+api, token)).Header()
		value := header.Get("Signet-Subject")
		if strings.ContainsAny(value, " ,;\"\r\n") {
			t.Errorf("%q became %q, which is more than one plain value", subject, value)
		}
		if got, err := url.PathUnescape(value); err != nil || got != subject {
			t.Errorf("%q: a path decoder gets %q, %v", subject, got, err)
		}
		if got, err := url.QueryUnescape(value); err != nil || got != subject {
			t.Errorf("%q: a form decoder gets %q, %v", subject, got, err)
		}
		if got := header.Get("Signet-Client"); got != "login" {
			t.Errorf("%q: Signet-Client %q", subject, got)
		}
	}
}

// TestVerifyWaitsForNoBody checks that a request is answered at once, even if it announces a body and
// sends none. nginx sends such a request if its caller had a body, unless it is configured not to.
func TestVerifyWaitsForNoBody(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	token, _ := s.login()
	head := "GET /v1/verify?audience=" + api + " HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer " + token + "\r\nContent-Type: text/plain\r\n"
	for _, announcement := range []string{"Content-Length: 5\r\n", "Content-Length: 5000000\r\n", "Transfer-Encoding: chunked\r\n"} {
		want := rawAnswer{status: http.StatusNoContent, closes: true}
		if got := s.sendRaw(head + announcement + "\r\n"); got != want {
			t.Errorf("%s: %+v, want %+v", announcement, got, want)
		}
	}
	want := rawAnswer{status: http.StatusNoContent}
	if got := s.sendRaw(head + "\r\n"); got != want {
		t.Errorf("without a body: %+v, want %+v", got, want)
	}
}
