package httpapi_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/schematest"
	"signet/clients"
	"signet/httpapi"
	"signet/issuer"
	"signet/testutil/expect"
)

func TestRequestID(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)

	for name, c := range map[string]struct {
		in   string
		kept bool // whether the ID is used in the response and the log
	}{
		"valid":          {"aZ09_-", true},
		"maximum length": {strings.Repeat("a", 64), true},
		"too long":       {strings.Repeat("a", 65), false},
		"none":           {"", false},
		"space":          {"a b", false},
		"newline":        {"a\nb", false},
		"newline at end": {"a\n", false},
		"quote":          {`a"`, false},
		"not ASCII":      {"é", false},
		"markup":         {"<script>", false},
		"log injection":  {`{"msg":"x"}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := request(http.MethodGet, jwksPath, "")
			r.Header.Set("X-Request-Id", c.in)

			got := s.withT(t).send(r).Header().Get("X-Request-Id")
			if kept := got == c.in; kept != c.kept {
				t.Errorf("sent request ID %q, got %q in the response", c.in, got)
			}

			// The shortest valid ID above has 6 characters. Generated IDs are longer.
			if len(got) < 6 {
				t.Errorf("request ID %q is too short to be unique", got)
			}
			if !strings.Contains(s.log.String(), `"request_id":"`+got+`"`) {
				t.Errorf("the log does not contain request ID %s", got)
			}
		})
	}
}

func (s *testServer) accessLog() (records []map[string]any) {
	s.t.Helper()
	for line := range strings.Lines(s.log.String()) {
		var record map[string]any
		if err := json.Unmarshal([]byte(line), &record); err != nil {
			s.t.Fatalf("%v: %s", err, line)
		}
		if record["msg"] == "request" {
			records = append(records, record)
		}
	}
	return records
}

func TestCanceledRequestLogsAtInfo(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r := s.as("orders", request(http.MethodPost, "/oauth2/token", "grant_type=client_credentials"))
	s.send(r.WithContext(ctx))
	if got := s.accessLog()[0]; got["level"] != "INFO" || got["status"] != 503.0 {
		t.Errorf("got log record %v, want status 503 at level INFO", got)
	}
}

// The access log must not include the request's URL or body, or addresses taken from
// untrusted headers such as X-Forwarded-For.
func TestAccessLog(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	r := s.as("orders", request(http.MethodPost, "/oauth2/token?x=IN-THE-URL", "grant_type=client_credentials&scope=IN-THE-BODY"))
	r.RemoteAddr = "192.0.2.7:4711"
	r.Header.Set("X-Forwarded-For", "203.0.113.9")
	r.Header.Set("X-Real-Ip", "203.0.113.9")
	r.Header.Set("Traceparent", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")
	s.send(r)
	s.send(request(http.MethodGet, "/IN-THE-URL", ""))
	s.sendTo(s.ops, request(http.MethodGet, "/livez", ""))
	s.update(func() { s.pendingServer = "Vault" })
	s.sendTo(s.ops, request(http.MethodGet, "/readyz", ""))
	s.send(request(http.MethodGet, jwksPath, ""))

	want := []map[string]any{
		{
			"level": "INFO", "method": "POST", "endpoint": "/oauth2/token", "status": 400.0, "code": "invalid_scope",
			"remote": "192.0.2.7", "client_id": "orders", "trace_id": "4bf92f3577b34da6a3ce929d0e0e4736",
		},
		{"level": "INFO", "method": "GET", "endpoint": "other", "status": 404.0, "code": "not_found"},
		{"level": "DEBUG", "method": "GET", "endpoint": "/livez", "status": 200.0},
		{"level": "INFO", "method": "GET", "endpoint": "/readyz", "status": 503.0},
		{"level": "DEBUG", "method": "GET", "endpoint": jwksPath, "status": 200.0},
	}

	got := s.accessLog()
	if len(got) != len(want) {
		t.Fatalf("got %d records, want one per request: %s", len(got), s.log)
	}
	for i := range want {
		for name, value := range want[i] {
			if got[i][name] != value {
				t.Errorf("record %d: got %s %v, want %v", i, name, got[i][name], value)
			}
		}
	}
	for _, text := range []string{"IN-THE-URL", "IN-THE-BODY", "203.0.113.9", s.secrets["orders"]} {
		if strings.Contains(s.log.String(), text) {
			t.Errorf("the log contains %q: %s", text, s.log)
		}
	}
}

type fakeService struct {
	httpapi.TokenService
	fail func(context.Context) error
}

func (f fakeService) Token(ctx context.Context, _ *issuer.Caller, _ clients.Grant, _ issuer.TokenRequest) (*issuer.Response, error) {
	return nil, f.fail(ctx)
}

func TestPanic(t *testing.T) {
	t.Parallel()
	s := newTestServer(t, func(c *httpapi.Config) {
		c.Service = fakeService{fail: func(context.Context) error { panic("the secret is 42") }}
	})

	for range 2 {
		w := s.post("orders", "/oauth2/token", "grant_type", "client_credentials")
		s.wantError(w, 500, "server_error")
		for _, text := range []string{"42", "goroutine", ".go:", "panic"} {
			if strings.Contains(w.Body.String(), text) {
				t.Errorf("the response leaks %q: %s", text, w.Body)
			}
		}
	}

	if n := s.metric("signet_http_panics_total"); n != 2 {
		t.Errorf("counted %v panics, want 2", n)
	}
	if n := s.metric("signet_http_requests_total", "500"); n != 2 {
		t.Errorf("counted %v requests, want 2", n)
	}

	record := s.accessLog()[0]
	loggedError, _ := record["error"].(string)
	if record["level"] != "ERROR" || !strings.Contains(loggedError, "observe_test.go") {
		t.Errorf("got log record %v, want the stack trace at level ERROR", record)
	}
}

// A request that exceeds its deadline receives a 503. The fake's error does not set
// RetryAfter, so Retry-After falls back to its one-second minimum.
func TestDeadline(t *testing.T) {
	t.Parallel()
	s := newTestServer(t, func(c *httpapi.Config) {
		c.Deadline = 20 * time.Millisecond
		c.Service = fakeService{fail: func(ctx context.Context) error {
			<-ctx.Done()
			return &issuer.Error{Code: issuer.Unavailable, Description: "too slow"}
		}}
	})
	w := s.post("orders", "/oauth2/token", "grant_type", "client_credentials")
	s.wantError(w, 503, "temporarily_unavailable")
	if w.Header().Get("Retry-After") != "1" {
		t.Errorf("got Retry-After %q, want 1", w.Header().Get("Retry-After"))
	}
}

func TestErrorCodeStatuses(t *testing.T) {
	t.Parallel()
	for code, status := range map[issuer.Code]int{
		issuer.InvalidRequest: 400, issuer.InvalidGrant: 400, issuer.UnauthorizedClient: 400, issuer.InvalidScope: 400,
		issuer.InvalidTarget: 400, issuer.AccessDenied: 403, issuer.Unavailable: 503, issuer.ServerError: 500,
	} {
		s := newTestServer(t, func(c *httpapi.Config) {
			c.Service = fakeService{fail: func(context.Context) error {
				return &issuer.Error{Code: code, Description: "a \"quoted\" \\ text\nof <two> lines é", RetryAfter: 7 * time.Second}
			}}
		})
		s.wantError(s.post("orders", "/oauth2/token", "grant_type", "client_credentials"), status, string(code))
	}
	s := newTestServer(t, func(c *httpapi.Config) {
		c.Service = fakeService{fail: func(context.Context) error { return context.DeadlineExceeded }}
	})
	s.wantError(s.post("orders", "/oauth2/token", "grant_type", "client_credentials"), 500, "server_error")
}

func TestRemoteAddr(t *testing.T) {
	t.Parallel()
	const (
		proxy   = "10.0.0.1:4711"
		client  = "192.0.2.7"
		spoofed = "198.51.100.1" // supplied by the client
	)

	for name, c := range map[string]struct {
		peer, header, value, want string
	}{
		"no forwarding header":          {proxy, "X", "y", "10.0.0.1"},
		"one proxy":                     {proxy, "X-Forwarded-For", client, client},
		"with a port":                   {proxy, "X-Forwarded-For", client + ":5000", client},
		"untrusted peer":                {"203.0.113.9:1", "X-Forwarded-For", client, "203.0.113.9"},
		"spoofed by the client":         {proxy, "X-Forwarded-For", spoofed + ", " + client, client},
		"two proxies":                   {proxy, "X-Forwarded-For", spoofed + ", " + client + ", 10.0.0.2", client},
		"client's address unknown":      {proxy, "X-Forwarded-For", "unknown, 10.0.0.2", "10.0.0.2"},
		"empty":                         {proxy, "X-Forwarded-For", "", "10.0.0.1"},
		"IPv6":                          {"[fd00::1]:1", "X-Forwarded-For", "2001:db8::1", "2001:db8::1"},
		"IPv6 with a port":              {proxy, "X-Forwarded-For", "[2001:db8::1]:5000", "2001:db8::1"},
		"peer with a zone":              {"[fe80::1%eth0]:1", "X-Forwarded-For", client, "fe80::1"},
		"arbitrary text as zone":        {proxy, "X-Forwarded-For", "fe80::1%\"\x1b[31m<script>", "fe80::1"},
		"IPv4-mapped proxy":             {"[::ffff:10.0.0.1]:1", "X-Forwarded-For", client, client},
		"Forwarded":                     {proxy, "Forwarded", "for=" + spoofed + ", For=" + client + ";proto=https", client},
		"Forwarded, IPv6 and port":      {proxy, "Forwarded", `by=10.0.0.1;for="[2001:db8::1]:5000"`, "2001:db8::1"},
		"Forwarded, hidden client":      {proxy, "Forwarded", "for=_hidden", "10.0.0.1"},
		"Forwarded, no for= from proxy": {proxy, "Forwarded", "for=" + spoofed + ", proto=https", "10.0.0.1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newTestServer(t, func(c *httpapi.Config) {
				c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("fd00::1/128")}
			})
			r := request(http.MethodGet, "/nowhere", "")
			r.RemoteAddr = c.peer
			r.Header.Set(c.header, c.value)

			s.send(r)
			if got := s.accessLog()[0]["remote"]; got != c.want {
				t.Errorf("got remote %v, want %s", got, c.want)
			}
		})
	}
}

// Rejections are recorded, except for malformed requests from unauthenticated callers.
// Recording those would let anyone flood the audit log.
func TestRejectionsAreRecorded(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 300)

	for name, c := range map[string]struct {
		client     string // if set, send this client's valid Basic credentials
		basic      string // if set, send this literal "id:secret" as Basic credentials
		path, body string
		want       audit.Record // zero if nothing is recorded
	}{
		"invalid scope": {
			client: "orders", path: "/oauth2/token", body: "grant_type=client_credentials&scope=nope",
			want: audit.Record{Event: audit.EventRejected, ClientID: "orders", Code: "invalid_scope"},
		},
		"grant not allowed": {
			client: "login", path: "/oauth2/token", body: "grant_type=client_credentials",
			want: audit.Record{Event: audit.EventRejected, ClientID: "login", Code: "unauthorized_client"},
		},
		"invalid refresh token": {
			client: "login", path: "/oauth2/token", body: "grant_type=refresh_token&refresh_token=sgr_x",
			want: audit.Record{Event: audit.EventRejected, ClientID: "login", Code: "invalid_grant"},
		},
		"wrong secret": {
			path: "/oauth2/token", body: "grant_type=client_credentials&client_id=orders&client_secret=bad",
			want: audit.Record{Event: audit.EventAuthenticationFailed, ClientID: "orders", Code: "invalid_client"},
		},
		"no secret in the body": {
			path: "/oauth2/token", body: "grant_type=client_credentials&client_id=orders",
			want: audit.Record{Event: audit.EventAuthenticationFailed, ClientID: "orders", Code: "invalid_client"},
		},
		"no secret in the header": {
			basic: "orders:", path: "/oauth2/token", body: "grant_type=client_credentials",
			want: audit.Record{Event: audit.EventAuthenticationFailed, ClientID: "orders", Code: "invalid_client"},
		},
		"secret sent as the ID": {
			basic: "sgc_PYMsXL62VPw4VQP_xXUOy89ZPSEnUth09l2a41HGul8:orders", path: "/oauth2/token", body: "grant_type=client_credentials",
			want: audit.Record{Event: audit.EventAuthenticationFailed, ClientID: "sgc_...", Code: "invalid_client"},
		},
		"assertion with a bad signature": {
			path: "/oauth2/token", body: "grant_type=client_credentials" + formAssertion(
				base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"ES256"}`))+"."+
					base64.RawURLEncoding.EncodeToString([]byte(`{"iss":"orders","sub":"orders"}`))+".eHg"),
			want: audit.Record{Event: audit.EventAuthenticationFailed, ClientID: "orders", Code: "invalid_client"},
		},
		"no credentials": {
			path: "/oauth2/introspect", body: "token=x",
			want: audit.Record{Event: audit.EventAuthenticationFailed, Code: "invalid_client"},
		},
		"long client ID": {
			path: "/oauth2/revoke", body: "token=x&client_secret=y&client_id=" + long,
			want: audit.Record{Event: audit.EventAuthenticationFailed, ClientID: long[:128] + "...", Code: "invalid_client"},
		},
		"client ID with control characters": {
			path: "/oauth2/revoke", body: "token=x&client_secret=y&client_id=a%00%1bb%c3%a9",
			want: audit.Record{Event: audit.EventAuthenticationFailed, ClientID: "a??b?", Code: "invalid_client"},
		},
		"malformed and unauthenticated": {path: "/oauth2/token", body: "grant_type=a&grant_type=b"},
		"success":                       {client: "orders", path: "/oauth2/token", body: "grant_type=client_credentials"},
		"inactive token":                {client: "login", path: "/oauth2/introspect", body: "token=x"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			recorder := &schematest.Recorder{}
			s := newTestServer(t, func(c *httpapi.Config) { c.Emit = recorder.Emit })
			r := request(http.MethodPost, c.path, c.body)
			r.Header.Set("X-Request-Id", "req-1")
			if c.client != "" {
				r = s.as(c.client, r)
			}
			if id, secret, found := strings.Cut(c.basic, ":"); found {
				r.SetBasicAuth(id, secret)
			}
			s.send(r)

			records := recorder.Take(t)
			if c.want.Event == "" {
				if len(records) != 0 {
					t.Errorf("got %+v, want no records", records)
				}
				return
			}
			if len(records) != 1 {
				t.Fatalf("got %+v, want one record", records)
			}

			got := records[0]
			if got.Reason == "" {
				t.Error("the record has no reason")
			}
			if id := s.accessLog()[0]["client_id"]; c.want.ClientID != "" && id != c.want.ClientID {
				t.Errorf("got client_id %v in the log, want %s", id, c.want.ClientID)
			}

			want := c.want
			want.Endpoint = c.path
			want.Remote = "192.0.2.1" // httptest's default address
			want.TraceID = "req-1"

			want.Reason = got.Reason
			expect.Equal(t, "record", got, want)
		})
	}
}
