package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"signet/testutil/expect"
)

// The authorization endpoint serves a static page. It must not redirect, and the page must
// not echo anything from the URL.
func TestAuthorize(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	const query = "?response_type=code&client_id=orders&redirect_uri=https%3A%2F%2Fevil.example&state=%3Cscript%3E"
	w := s.send(request(http.MethodGet, "/oauth2/authorize"+query, ""))
	expect.Equal(t, "status", w.Code, http.StatusOK)
	expect.Equal(t, "Location", w.Header().Get("Location"), "")
	if got := w.Header().Get("Content-Type"); !strings.HasPrefix(got, "text/html") {
		t.Errorf("Content-Type = %q, want text/html", got)
	}
	for text, want := range map[string]bool{"You cannot log in here": true, "evil.example": false, "<script": false} {
		expect.Equal(t, "page contains "+text, strings.Contains(w.Body.String(), text), want)
	}
}
