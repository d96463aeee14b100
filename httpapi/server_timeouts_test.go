package httpapi_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/clients"
	"signet/clients/assertion"
	"signet/httpapi"
	"signet/testutil"
)

// dontWaitForBodies configures s to time out immediately unless the whole request body
// arrives together with the headers.
func dontWaitForBodies(s *http.Server) {
	s.ReadTimeout = time.Nanosecond
	s.ReadHeaderTimeout = time.Minute // otherwise ReadTimeout limits the headers too
	s.IdleTimeout = time.Minute       // otherwise ReadTimeout limits idle connections too
}

// When ReadTimeout expires, an incomplete request receives a 408 rather than a 503, because
// the caller is at fault.
//
// The complete form body would be grant_type=client_credentials, which is 29 (0x1d) bytes
// long. The <wait> marker makes sendRaw pause until it receives a 100 Continue.
func TestSlowBody(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	head := func(path, contentType, client string) string {
		return "POST " + path + " HTTP/1.1\r\nHost: x\r\nContent-Type: " + contentType + "\r\nAuthorization: " + basicAuth(client, s.secrets[client]) + "\r\n"
	}
	form := head("/oauth2/token", formType, "orders")
	batch := head("/v1/tokens", "application/json", "login")

	for name, text := range map[string]string{
		"Content-Length, partial body": form + "Content-Length: 29\r\n\r\ngrant_type=",
		"Content-Length, no body":      form + "Content-Length: 29\r\n\r\n",
		"chunked, partial body":        form + "Transfer-Encoding: chunked\r\n\r\n1d\r\ngrant_type=",
		"chunked, unterminated":        form + "Transfer-Encoding: chunked\r\n\r\n1d\r\ngrant_type=client_credentials\r\n",
		"chunked, no body":             form + "Transfer-Encoding: chunked\r\n\r\n",
		"after 100 Continue":           form + "Expect: 100-continue\r\nContent-Length: 29\r\n\r\n<wait>grant_type=",
		"batch, Content-Length":        batch + "Content-Length: 100000\r\n\r\n{",
		"batch, chunked":               batch + "Transfer-Encoding: chunked\r\n\r\n1\r\n{\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			want := rawResponse{status: http.StatusRequestTimeout, continued: strings.Contains(text, "<wait>"), closes: true}
			if got := s.withT(t).sendRaw(text, dontWaitForBodies); got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
		})
	}
}

func TestSlowBodyHTTP2(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	server := httptest.NewUnstartedServer(s.public)
	dontWaitForBodies(server.Config)
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	server.Config.Protocols = protocols
	server.Start()
	defer server.Close()
	body, pw := io.Pipe() // nothing is ever written to the pipe
	defer pw.Close()      //nolint:errcheck // always nil
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+"/oauth2/token", body)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", formType)
	transport := &http.Transport{Protocols: protocols}
	defer transport.CloseIdleConnections()

	response, err := transport.RoundTrip(s.as("orders", r))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close() //nolint:errcheck // read-only
	if response.ProtoMajor != 2 || response.StatusCode != http.StatusRequestTimeout {
		t.Errorf("got %s %s, want 408 over HTTP/2", response.Proto, response.Status)
	}
}

type timedBody struct {
	io.Reader
	lastRead *time.Time
}

func (b timedBody) Read(p []byte) (int, error) {
	defer func() { *b.lastRead = time.Now() }()
	return b.Reader.Read(p)
}

// A deadlineRecorder is a log handler that saves the deadline of the request's context.
type deadlineRecorder struct {
	slog.Handler
	deadline *time.Time
}

func (d deadlineRecorder) Handle(ctx context.Context, _ slog.Record) error {
	*d.deadline, _ = ctx.Deadline()
	return nil
}

func TestDeadlineStartsAfterBody(t *testing.T) {
	t.Parallel()
	const limit = time.Minute
	var deadline time.Time
	s := newTestServer(t, func(c *httpapi.Config) {
		c.Deadline = limit
		c.Logger = slog.New(deadlineRecorder{Handler: c.Logger.Handler(), deadline: &deadline})
	})

	for _, c := range []struct{ client, method, target, contentType, body string }{
		{"orders", http.MethodPost, "/oauth2/token", formType, "grant_type=client_credentials"},
		{"login", http.MethodPost, "/oauth2/introspect", formType, "token=x"},
		{"login", http.MethodPost, "/oauth2/revoke", formType, "token=x"},
		{"login", http.MethodPost, "/v1/tokens", "application/json", `{"subject":"user:alice"}`},
		{"login", http.MethodPost, "/v1/tokens", "application/json", `{"tokens":[{"subject":"user:alice"}]}`},
		{"admin", http.MethodGet, "/v1/sessions?subject=user:alice", "", ""},
		{"admin", http.MethodDelete, "/v1/sessions?subject=user:alice", "", ""},
		{"admin", http.MethodDelete, "/v1/sessions/x", "", ""},
	} {
		t.Run(fmt.Sprint(c.method, c.target, c.body), func(t *testing.T) {
			r := s.as(c.client, request(c.method, c.target, c.body))
			r.Header.Set("Content-Type", c.contentType)
			lastRead := time.Now() // unchanged if there is no body
			r.Body = io.NopCloser(timedBody{Reader: r.Body, lastRead: &lastRead})
			w := s.withT(t).send(r)

			finishedAt := time.Now()
			if w.Code != http.StatusOK {
				t.Fatalf("unexpected status %d: %s", w.Code, w.Body)
			}

			// The timeout must have started between the last read of the body and the
			// response.
			if deadline.Before(lastRead.Add(limit)) || deadline.After(finishedAt.Add(limit)) {
				t.Errorf("deadline is %v after the last read and %v after the response, want a timeout of %v that starts between the two",
					deadline.Sub(lastRead), deadline.Sub(finishedAt), limit)
			}
		})
	}
}

type hangingAssertions struct{ httpapi.Assertions }

func (hangingAssertions) Verify(ctx context.Context, _, _ string) (assertion.AuthResult, error) {
	<-ctx.Done()
	return assertion.AuthResult{}, assertion.ErrUnavailable
}

func TestSlowAuthentication(t *testing.T) {
	t.Parallel()
	const limit = 3 * time.Second
	s := newTestServer(t, func(c *httpapi.Config) {
		c.Deadline = limit
		c.Assertions = hangingAssertions{}
	})

	for name, r := range map[string]*http.Request{
		"form":    request(http.MethodPost, "/oauth2/token", "grant_type=client_credentials"+formAssertion("x")),
		"JSON":    request(http.MethodPost, "/v1/tokens", goodJSON),
		"no body": request(http.MethodGet, "/v1/sessions?subject=user:alice", ""),
	} {
		t.Run(name, func(t *testing.T) {
			if name != "form" {
				r.Header.Set("Authorization", "Bearer x")
			}

			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				s := s.withT(t)
				s.wantError(s.send(r), http.StatusServiceUnavailable, "temporarily_unavailable")
				if elapsed := time.Since(start); elapsed != limit {
					t.Errorf("responded after %v, want %v", elapsed, limit)
				}
			})
		})
	}
}

type slowBody struct{ io.Reader }

func (b slowBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p[:1])
	time.Sleep(time.Duration(n) * time.Second) // uses synctest's fake clock
	return n, err
}

// The duration in the access log includes the upload time. The latency metric excludes it,
// because the metric measures Signet's own performance.
func TestSlowRequestDuration(t *testing.T) {
	t.Parallel()
	// Issue tokens instantly, so that the upload accounts for all of the elapsed time.
	s := newTestServer(t, func(c *httpapi.Config) { c.Service = stubTokenService{c.Service} })
	synctest.Test(t, func(t *testing.T) {
		const body = "grant_type=client_credentials"
		r := s.as("orders", request(http.MethodPost, "/oauth2/token", body))
		r.Body = io.NopCloser(slowBody{r.Body})
		if w := s.send(r); w.Code != http.StatusOK {
			t.Errorf("unexpected status %d: %s", w.Code, w.Body)
		}
		if records := s.accessLog(); len(records) != 1 || records[0]["duration_ms"] != float64(1000*len(body)) {
			t.Errorf("got log records %v, want one that includes the upload time", records)
		}
	})
	page := s.sendTo(s.ops, request(http.MethodGet, "/metrics", "")).Body.String()
	if want := `signet_http_request_duration_seconds_sum{endpoint="/oauth2/token"} 0` + "\n"; !strings.Contains(page, want) {
		t.Errorf("the metrics do not contain %s", want)
	}
}

type hookedBody struct {
	io.Reader
	onEOF func()
}

func (b *hookedBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if err != nil && b.onEOF != nil {
		b.onEOF()
		b.onEOF = nil
	}
	return n, err
}

func TestClientChangedDuringUpload(t *testing.T) {
	t.Parallel()
	largeBatch := batchOf(`{"subject":"user:alice"}`, strings.Repeat(" ", 64<<10)+`{"subject":"user:bob"}`)

	for name, c := range map[string]struct {
		clientID string // the client whose secret changes during the upload
		body     string
		status   int
	}{
		"one token":              {clientID: "login", body: goodJSON, status: http.StatusServiceUnavailable},
		"batch":                  {clientID: "login", body: batchOf(goodJSON), status: http.StatusServiceUnavailable},
		"large batch":            {clientID: "login", body: largeBatch, status: http.StatusServiceUnavailable},
		"another client changed": {clientID: "orders", body: goodJSON, status: http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newTestServer(t)
			r := s.tokensRequest("login", c.body)

			r.Body = io.NopCloser(&hookedBody{Reader: r.Body, onEOF: func() {
				text := string(testutil.ReadFile(t, s.clientsFile))
				testutil.WriteFile(t, s.clientsFile, strings.Replace(text, clients.Hash(s.secrets[c.clientID]), clients.Hash("another secret"), 1))
				if err := s.config.Clients.Reload(); err != nil {
					t.Error(err)
				}
			}})

			w := s.send(r)
			if w.Code != c.status {
				t.Errorf("got status %d, want %d: %s", w.Code, c.status, w.Body)
			}
		})
	}
}

func TestSecretRemovedBeforeEmptyBodyEnds(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	r := s.as("login", request(http.MethodDelete, "/v1/sessions?client=login", ""))
	r.ContentLength = -1
	r.Body = io.NopCloser(&hookedBody{Reader: r.Body, onEOF: func() {
		text := string(testutil.ReadFile(t, s.clientsFile))
		testutil.WriteFile(t, s.clientsFile, strings.Replace(text, clients.Hash(s.secrets["login"]), clients.Hash("another secret"), 1))
		if err := s.config.Clients.Reload(); err != nil {
			t.Error(err)
		}
	}})
	s.wantError(s.send(r), http.StatusUnauthorized, "invalid_client")
}
