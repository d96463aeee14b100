package httpapi_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/auditor/apilog"
	"signet/auditor/logscan"
	"signet/signer"
	"signet/testutil/expect"
)

func (s *testServer) lastRequestLine() map[string]any {
	s.t.Helper()
	lines := s.accessLog()
	return lines[len(lines)-1]
}

// idsOf returns the jti and sid claims of a token from a response.
func idsOf(t *testing.T, token any) (jti, sid any) {
	t.Helper()
	claims := tokenClaims(t, token)
	return claims["jti"], claims["sid"]
}

func TestRequestLineNamesTokenAndSession(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	want := func(name string, status float64, tokenID, sid any) {
		t.Helper()
		line := s.lastRequestLine()
		expect.Equal[any](t, name+": status", line["status"], status)
		expect.Equal(t, name+": token_id", line["token_id"], tokenID)
		expect.Equal(t, name+": sid", line["sid"], sid)
		expect.Equal(t, name+": jti", line["jti"], nil)
	}
	issued := func(w *httptest.ResponseRecorder) any {
		jti, _ := idsOf(t, jsonBody(t, w)["access_token"])
		return jti
	}
	refreshAs := func(client, token string) *httptest.ResponseRecorder {
		return s.send(s.as(client, tokenFormRequest("grant_type=refresh_token&refresh_token="+token)))
	}

	access, token := s.login()
	jti, sid := idsOf(t, access)
	want("login", 200, jti, sid)
	want("refresh", 200, issued(refreshAs("login", token)), sid)
	want("refresh with JSON", 200, issued(s.send(s.tokensRequest("login", `{"refresh_token":"`+token+`"}`))), sid)
	want("client credentials", 200, issued(s.send(s.as("orders", tokenFormRequest("grant_type=client_credentials")))), nil)
	unscoped := signedBy(t, s.vault, map[string]any{"sid": sid})
	want("exchange", 200, issued(s.send(s.as("gateway", tokenFormRequest(exchangeFormFor("gateway", unscoped))))), nil)
	jti, _ = idsOf(t, jsonBody(t, s.send(s.as("release", request(http.MethodPost, "/v1/jwts/release-bot", ""))))["jwt"])
	want("third-party JWT", 200, jti, nil)
	s.send(s.tokensRequest("login", `{"tokens":[{"subject":"user:alice","refresh":true}]}`))
	want("batch", 200, nil, nil)
	s.send(setHeader(request(http.MethodGet, "/v1/verify?audience="+api, ""), "Authorization", "Bearer "+access))
	want("gateway check", 204, nil, nil)

	// The forged token names the real session.
	refreshAs("login", token[:len(token)-20]+strings.Repeat("A", 20))
	s.wantCause("forged token", "forged")
	want("forged token", 400, nil, nil)
	refreshAs("portal", token)
	want("another client's token", 400, nil, sid)
	s.post("login", "/oauth2/revoke", "token", token)
	want("logout", 200, nil, sid)
	refreshAs("login", token)
	want("revoked session", 400, nil, sid)
	s.redis.SetError("LOADING")
	s.send(s.tokensRequest("login", `{"subject":"user:alice","refresh":true}`))
	want("undelivered token", 503, nil, nil)

	if strings.Contains(s.log.String(), "alice") {
		t.Errorf("the log contains the subject:\n%s", s.log)
	}
}

// Signet's own log must not pass for evidence that an API accepted a token.
func TestSeenIgnoresTokenID(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	s.login()
	for field, want := range map[string]int{"token_id": 0, "jti": 1} {
		log := strings.NewReader(strings.ReplaceAll(s.log.String(), "token_id", field))
		stats, err := apilog.Read(t.Context(), logscan.Source{Stdin: log}, logscan.Stdin, nil, func(*apilog.Token) {})
		if err != nil || stats.Tokens != want {
			t.Errorf("%s: got %d tokens, %v, want %d", field, stats.Tokens, err, want)
		}
	}
}

// A delayedBody takes the given time before it ends.
type delayedBody time.Duration

func (d delayedBody) Read([]byte) (int, error) {
	time.Sleep(time.Duration(d))
	return 0, io.EOF
}

func TestSlowAndCanceledRequests(t *testing.T) {
	t.Parallel()
	const single = `{"subject":"user:alice"}`
	const batch = `{"tokens":[` + single + `]}`

	for name, c := range map[string]struct {
		body            string
		upload, signing time.Duration
		hangUp          bool
		status          string // in the metric
		outage          bool   // counted for SignetUnavailable
		waits           [2]any // for the signature and for Redis
	}{
		"fast":                        {body: single, signing: 100 * time.Millisecond, status: "200"},
		"slow":                        {body: single, signing: 101 * time.Millisecond, status: "200", waits: [2]any{101.0, 0.0}},
		"slow upload":                 {body: single, upload: time.Second, status: "200", waits: [2]any{0.0, 0.0}},
		"slow batch":                  {body: batch, signing: time.Second, status: "200"},
		"early hang-up":               {body: single, signing: 99 * time.Millisecond, hangUp: true, status: "503"},
		"hang-up after a slow upload": {body: single, upload: time.Second, hangUp: true, status: "503", waits: [2]any{0.0, 0.0}},
		"late hang-up":                {body: single, signing: time.Second, hangUp: true, status: "503", outage: true, waits: [2]any{1000.0, 0.0}},
		"early hang-up of a batch":    {body: batch, hangUp: true, status: "503"},
		"late hang-up of a batch":     {body: batch, signing: time.Second, hangUp: true, status: "503", outage: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestServer(t)

			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()

				s.vault.OnSign(func(context.Context, *signer.Request) error {
					time.Sleep(c.signing)
					if c.hangUp {
						cancel()
					}
					return ctx.Err()
				})

				r := s.tokensRequest("login", c.body).WithContext(ctx)
				r.Body = io.NopCloser(io.MultiReader(r.Body, delayedBody(c.upload)))
				s.public.ServeHTTP(httptest.NewRecorder(), r)
			})

			line := s.lastRequestLine()
			if !slices.Equal([]any{line["sign_wait_ms"], line["redis_wait_ms"]}, c.waits[:]) {
				t.Errorf("got %v, want the waits %v", line, c.waits)
			}
			if s.metric("signet_http_requests_total", c.status) != 1 {
				t.Errorf("the request was not counted with status %s: %v", c.status, line)
			}
			if got := s.metric("signet_requests_refused_total", "temporarily_unavailable") > 0; got != c.outage {
				t.Errorf("counted as an outage: %t, want %t", got, c.outage)
			}
		})
	}
}
