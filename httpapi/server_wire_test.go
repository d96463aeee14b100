package httpapi_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// A rawResponse summarizes the response to a request sent with sendRaw.
type rawResponse struct {
	status    int
	continued bool // preceded by 100 Continue
	closes    bool // the server closes the connection
}

// sendRaw sends text to the public handler over a new TCP connection. If text contains the
// marker <wait>, the part after it is sent only once the server responds with 100 Continue.
// The optional functions configure the server before it starts.
func (s *testServer) sendRaw(text string, opts ...func(*http.Server)) rawResponse {
	s.t.Helper()
	server := httptest.NewUnstartedServer(s.public)
	server.Config.MaxHeaderBytes = 32 << 10 // as in `signet serve`
	for _, opt := range opts {
		opt(server.Config)
	}
	server.Start()
	s.t.Cleanup(server.Close)
	conn, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(s.t.Context(), "tcp", server.Listener.Addr().String())
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = conn.Close() })
	if err := conn.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		s.t.Fatal(err)
	}
	head, body, hasWait := strings.Cut(text, "<wait>")
	if _, err := conn.Write([]byte(head)); err != nil {
		s.t.Fatal(err)
	}
	reader := bufio.NewReader(conn)
	continued := false
	response, err := http.ReadResponse(reader, nil)

	if err == nil && response.StatusCode == http.StatusContinue && hasWait {
		continued = true
		if _, err := conn.Write([]byte(body)); err != nil {
			s.t.Fatal(err)
		}
		response, err = http.ReadResponse(reader, nil)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close() //nolint:errcheck // read-only

	return rawResponse{status: response.StatusCode, continued: continued, closes: response.Close}
}

// TestRawRequests covers valid and invalid HTTP/1 framing.
func TestRawRequests(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	const form = "grant_type=client_credentials"
	head := "POST /oauth2/token HTTP/1.1\r\nHost: x\r\nContent-Type: " + formType + "\r\nAuthorization: " + basicAuth("orders", s.secrets["orders"]) + "\r\n"
	length := fmt.Sprintf("Content-Length: %d\r\n", len(form))
	chunk := fmt.Sprintf("%x\r\n%s\r\n", len(form), form)
	const (
		chunked = "Transfer-Encoding: chunked\r\n"
		expect  = "Expect: 100-continue\r\n"
	)
	for name, c := range map[string]struct {
		text      string
		status    int
		continued bool
		closes    bool // the server must close the connection
	}{
		"plain":         {text: head + length + "\r\n" + form, status: 200},
		"HTTP/1.0":      {text: strings.Replace(head, "1.1", "1.0", 1) + length + "\r\n" + form, status: 200, closes: true},
		"absolute form": {text: strings.Replace(head, "POST /", "POST http://x/", 1) + length + "\r\n" + form, status: 200},
		"upgrade to HTTP/2": {
			text: head + "Upgrade: h2c\r\nConnection: Upgrade\r\n" + length + "\r\n" + form, status: 200,
		},

		"no length":                     {text: head + "\r\n", status: 400}, // implies no body (RFC 9112 section 6.3)
		"length 0":                      {text: head + "Content-Length: 0\r\n\r\n", status: 400},
		"two lengths":                   {text: head + length + "Content-Length: 3\r\n\r\n" + form, status: 400, closes: true},
		"length and empty chunked body": {text: head + length + chunked + "\r\n0\r\n\r\n", status: 400}, // the length is ignored

		// The body size limit is 64 KiB. The oversized bodies are 70,000 (0x11170) bytes
		// long.
		"expect":             {text: head + length + expect + "\r\n<wait>" + form, status: 200, continued: true},
		"expect, too large":  {text: head + "Content-Length: 70000\r\n" + expect + "\r\n<wait>", status: 413, closes: true},
		"expect, wrong type": {text: "POST /oauth2/token HTTP/1.1\r\nHost: x\r\nContent-Type: text/plain\r\n" + length + expect + "\r\n<wait>", status: 415, closes: true},

		"chunked":            {text: head + chunked + "\r\n" + chunk + "0\r\n\r\n", status: 200},
		"chunked, too large": {text: head + chunked + "\r\n11170\r\n" + strings.Repeat("a", 0x11170) + "\r\n0\r\n\r\n", status: 413, closes: true},
		"chunked, with a trailer": {
			text: head + chunked + "Trailer: X-Request-Id\r\n\r\n" + chunk + "0\r\nX-Request-Id: a b\r\n\r\n", status: 200,
		},

		"huge headers":           {text: head + "X: " + strings.Repeat("a", 64<<10) + "\r\n\r\n", status: 431, closes: true},
		"NUL in a header":        {text: head + "X: \x00\r\n\r\n", status: 400, closes: true},
		"space before the colon": {text: head + "Authorization : x\r\n\r\n", status: 400, closes: true},

		"OPTIONS *": {text: "OPTIONS * HTTP/1.1\r\nHost: x\r\n\r\n", status: 200},
		"TRACE":     {text: "TRACE /oauth2/token HTTP/1.1\r\nHost: x\r\n\r\n", status: 405},
	} {
		t.Run(name, func(t *testing.T) {
			got := s.withT(t).sendRaw(c.text)
			if got.status != c.status || got.continued != c.continued {
				t.Errorf("got %+v, want status %d, continued %t", got, c.status, c.continued)
			}
			if c.closes && !got.closes {
				t.Error("the server kept the connection open")
			}
		})
	}
}

// The response to OPTIONS lists the methods that a path supports. Cross-origin requests are
// allowed only for the public documents, never for endpoints that accept a secret.
func TestOptions(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)

	for path, want := range map[string]struct {
		allow string
		cors  string // expected value of both CORS headers
	}{
		"/oauth2/token": {allow: "OPTIONS, POST"},
		"/v1/tokens":    {allow: "OPTIONS, POST"},
		jwksPath:        {allow: "OPTIONS, GET, HEAD", cors: "*"},
	} {
		r := request(http.MethodOptions, path, "")
		r.Header.Set("Origin", "https://evil.example.com")
		r.Header.Set("Access-Control-Request-Method", "POST")

		w := s.send(r)
		if w.Code != http.StatusNoContent || w.Header().Get("Allow") != want.allow {
			t.Errorf("%s: got status %d, Allow %q, want %q", path, w.Code, w.Header().Get("Allow"), want.allow)
		}
		for _, name := range []string{"Access-Control-Allow-Origin", "Access-Control-Allow-Headers"} {
			if got := w.Header().Get(name); got != want.cors {
				t.Errorf("%s: got %s %q, want %q", path, name, got, want.cors)
			}
		}
	}

	s.wantError(s.send(request(http.MethodOptions, "/nowhere", "")), 404, "not_found")
	if w := s.post("orders", "/oauth2/token", "grant_type", "client_credentials"); w.Header().Get("Access-Control-Allow-Origin") != "" {
		t.Error("the token endpoint allows cross-origin requests")
	}
}
