package httpapi_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"signet/httpapi"
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
)

// wantProbe checks that a probe returns the given status and that its body contains each of
// the given strings.
func (s *testServer) wantProbe(path string, status int, texts ...string) {
	s.t.Helper()
	w := s.sendTo(s.ops, request(http.MethodGet, path, ""))
	if w.Code != status || w.Header().Get("Content-Type") != "application/json" {
		s.t.Errorf("%s: got status %d, want %d: %s", path, w.Code, status, w.Body)
	}
	if state := jsonBody(s.t, w)["status"]; (status == http.StatusOK) != (state == "ok") {
		s.t.Errorf("%s: HTTP status %d contradicts body status %v", path, status, state)
	}
	for _, text := range texts {
		if !strings.Contains(w.Body.String(), text) {
			s.t.Errorf("%s: missing %q in body %s", path, text, w.Body)
		}
	}
	if head := s.sendTo(s.ops, request(http.MethodHead, path, "")); head.Code != status {
		s.t.Errorf("HEAD %s: got status %d, want %d", path, head.Code, status)
	}
}

// /readyz/sign returns 503 if the canary for any key ring has failed or has not run yet.
func TestReadyzSign(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	s.wantProbe("/readyz/sign", 200, "main", "fast")
	s.update(func() {
		s.canaries = map[string]error{"main": errors.New("Post https://10.0.0.7:8200: hvs.SECRET"), "fast": nil}
	})
	s.wantProbe("/readyz/sign", 503, `"main":"failing`, `"fast":"ok"`)
	if w := s.sendTo(s.ops, request(http.MethodGet, "/readyz/sign", "")); strings.Contains(w.Body.String(), "10.0.0.7") {
		t.Errorf("the response leaks Vault's error: %s", w.Body)
	}
	s.update(func() { s.canaries = map[string]error{"main": nil} })
	s.wantProbe("/readyz/sign", 503, `"fast":"not checked yet"`)
}

// TestProbes checks /readyz and /livez during a Vault outage, at startup and while draining.
func TestProbes(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	s.wantProbe("/livez", 200)
	s.wantProbe("/readyz", 200)

	s.vault.FailBackend(signer.ErrUnavailable)
	// Replicas stay ready during a Vault outage so that they keep serving the JWKS.
	s.wantProbe("/readyz", 200)
	s.wantProbe("/livez", 200)

	s.update(func() { s.pendingServer = "waiting for Vault" })
	s.wantProbe("/readyz", 503, "waiting for Vault")
	s.wantProbe("/livez", 200)
	s.update(func() { s.pendingServer = "" })

	s.Drain()
	s.wantProbe("/readyz", 503, "draining")
	s.wantProbe("/livez", 200)
	s.vault.FailBackend(nil)
	w := s.post("orders", "/oauth2/token", "grant_type", "client_credentials")
	if w.Code != http.StatusOK {
		t.Errorf("while draining: got status %d, want 200", w.Code)
	}
	if w.Header().Get("Connection") != "close" {
		t.Error("a draining replica did not send Connection: close")
	}
}

// Cloud load balancers (GET) and HAProxy (OPTIONS) probe the public listener's root path,
// which returns the same status as /readyz. These requests are counted under /readyz in the
// metrics, so their 503s do not trigger an alert.
func TestLoadBalancerProbe(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	methods := []string{http.MethodGet, http.MethodHead, http.MethodOptions}
	wantStatus := func(status int) {
		t.Helper()
		for _, method := range methods {
			if w := s.send(request(method, "/", "")); w.Code != status || w.Body.Len() != 0 {
				t.Errorf("%s /: got status %d, want %d: %s", method, w.Code, status, w.Body)
			}
		}
	}
	wantStatus(http.StatusOK)
	s.update(func() { s.pendingServer = "Vault" })
	wantStatus(http.StatusServiceUnavailable)
	s.update(func() { s.pendingServer = "" })
	s.Drain()
	wantStatus(http.StatusServiceUnavailable)
	if got := s.metric("signet_http_requests_total", "/readyz", "503"); got != 6 {
		t.Errorf("the metrics count %v requests to /readyz with status 503, want 6", got)
	}
}

func TestRootDoesNotAdmitGatewaysCallers(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	for name, c := range map[string]struct {
		method, target, authorization string
		want                          int
	}{
		"audience first":       {http.MethodGet, "/?audience=api&scope=read", "", http.StatusBadRequest},
		"audience last":        {http.MethodGet, "/?scope=read&audience=api", "", http.StatusBadRequest},
		"bearer token":         {http.MethodGet, "/", "Bearer a.b.c", http.StatusBadRequest},
		"lowercase scheme":     {http.MethodHead, "/?scope=read", "bearer a.b.c", http.StatusBadRequest},
		"DPoP token":           {http.MethodOptions, "/", "DPoP a.b.c", http.StatusBadRequest},
		"monitor":              {http.MethodGet, "/?source=monitor", "", http.StatusOK},
		"monitor's Basic auth": {http.MethodGet, "/", basicAuth("monitor", "secret"), http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			r := request(c.method, c.target, "")
			if c.authorization != "" {
				r.Header.Set("Authorization", c.authorization)
			}

			if w := s.send(r); w.Code != c.want {
				t.Errorf("got status %d, want %d", w.Code, c.want)
			}
		})
	}
}

func TestOpsPaths(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	for _, path := range []string{"/livez/", "/oauth2/token", "/", "/debug/pprof/"} {
		s.wantError(s.sendTo(s.ops, request(http.MethodGet, path, "")), 404, "not_found")
	}
	s.wantError(s.sendTo(s.ops, request(http.MethodPost, "/livez", "")), 405, "invalid_request")
}

// /readyz lists the active alarms, but alarms do not affect its status.
func TestReadyzListsAlarms(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	get := func(path string) string {
		return strings.TrimSpace(s.sendTo(s.ops, request(http.MethodGet, path, "")).Body.String())
	}
	if got := get("/readyz"); got != `{"status":"ok"}` {
		t.Errorf("unexpected body without alarms: %s", got)
	}

	const kid = "8AxV2j1iqUmJHMh3CPa8XBXgDXyJ6sIbk3xk4nWf3hM"
	since := time.Date(2026, 3, 1, 13, 0, 0, 999, time.FixedZone("", 3600)) // 12:00 in UTC

	s.update(func() {
		s.alarms = []vaultkeys.Alarm{
			{Ring: "main", Kind: "key_changed", Version: 2, KID: kid, Since: since},
			{Ring: "fast", Kind: "stale", Since: since},
		}
	})

	const list = `"alarms":[{"ring":"main","kind":"key_changed","version":2,"kid":"` + kid + `","since":"2026-03-01T12:00:00Z"},` +
		`{"ring":"fast","kind":"stale","since":"2026-03-01T12:00:00Z"}]}`
	if got := get("/readyz"); got != `{"status":"ok",`+list {
		t.Errorf("unexpected body with alarms: %s", got)
	}
	for _, path := range []string{"/livez", "/readyz/sign"} {
		if got := get(path); strings.Contains(got, "alarms") {
			t.Errorf("%s lists alarms: %s", path, got)
		}
	}

	s.Drain()
	if got := get("/readyz"); got != `{"status":"unavailable","reason":"draining",`+list {
		t.Errorf("unexpected body while draining: %s", got)
	}
}

// Unknown methods and paths must not be used as metric label values.
func TestMetricsPage(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	s.post("orders", "/oauth2/token", "grant_type", "client_credentials")
	s.send(request("IN-THE-URL", "/IN-THE-URL?token=IN-THE-URL", ""))
	s.send(request("IN-THE-URL", "/oauth2/token", ""))
	w := s.sendTo(s.ops, request(http.MethodGet, "/metrics", ""))
	text := w.Body.String()

	for _, want := range []string{
		`signet_http_requests_total{endpoint="/oauth2/token",method="POST",status="200"} 1`,
		`signet_http_requests_total{endpoint="other",method="other",status="404"} 1`,
		`signet_http_requests_total{endpoint="/oauth2/token",method="other",status="405"} 1`,
		`signet_http_request_duration_seconds_count{endpoint="/oauth2/token"} 2`,
		`signet_client_authentications_total{result="accepted"} 1`,
		`signet_http_panics_total 0`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("metric %s is missing", want)
		}
	}

	if strings.Contains(text, "IN-THE-URL") {
		t.Errorf("the metrics contain text supplied by the caller:\n%s", text)
	}
	if w.Code != http.StatusOK || !strings.HasPrefix(w.Header().Get("Content-Type"), "text/plain") {
		t.Errorf("unexpected status %d, Content-Type %q", w.Code, w.Header().Get("Content-Type"))
	}

	withoutMetrics := newTestServer(t, func(c *httpapi.Config) {
		c.Registerer = nil
		c.Gatherer = nil
	})
	if w := withoutMetrics.sendTo(withoutMetrics.ops, request(http.MethodGet, "/metrics", "")); w.Code != http.StatusOK || w.Body.Len() != 0 {
		t.Errorf("without metrics: unexpected status %d: %s", w.Code, w.Body)
	}
}

// This test bypasses sendTo, which would check the response against the OpenAPI spec.
// OpenAPI allows only one operation per method and path, and the spec's GET / operation
// describes the public listener.
func TestOpsRootRedirectsToStatus(t *testing.T) {
	t.Parallel()
	s := newTestServer(t, func(c *httpapi.Config) { c.Status = func(io.Writer) error { return nil } })
	w := httptest.NewRecorder()
	s.ops.ServeHTTP(w, request(http.MethodGet, "/", ""))
	if location := w.Header().Get("Location"); w.Code != http.StatusFound || location != "status" {
		t.Errorf("got status %d and location %q, want a redirect to the status page", w.Code, location)
	}
}

// /status is served only on the ops listener.
func TestStatusPage(t *testing.T) {
	t.Parallel()
	s := newTestServer(t, func(c *httpapi.Config) {
		c.Status = func(w io.Writer) error {
			_, err := io.WriteString(w, "<!DOCTYPE html>")
			return err
		}
	})
	w := s.sendTo(s.ops, request(http.MethodGet, "/status", ""))
	expect.Equal(t, "status", w.Code, http.StatusOK)
	expect.Equal(t, "body", w.Body.String(), "<!DOCTYPE html>")
	if got := w.Header().Get("Content-Type"); !strings.HasPrefix(got, "text/html") {
		t.Errorf("Content-Type = %q, want text/html", got)
	}
	s.wantError(s.send(request(http.MethodGet, "/status", "")), 404, "not_found")
}
