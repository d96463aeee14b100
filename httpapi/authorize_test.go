package httpapi_test

import (
	"net/http"
	"strings"
	"testing"
)

// The authorization endpoint serves a static page. It must not redirect, and the page must
// not echo anything from the URL.
func TestAuthorize(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	const query = "?response_type=code&client_id=orders&redirect_uri=https%3A%2F%2Fevil.example&state=%3Cscript%3E"
	w := s.send(request(http.MethodGet, "/oauth2/authorize"+query, ""))
	if w.Code != http.StatusOK || !strings.HasPrefix(w.Header().Get("Content-Type"), "text/html") || w.Header().Get("Location") != "" {
		t.Errorf("got status %d and headers %v, want 200 with HTML and no redirect", w.Code, w.Header())
	}
	if page := w.Body.String(); !strings.Contains(page, "You cannot log in here") || strings.Contains(page, "evil.example") || strings.Contains(page, "<script") {
		t.Errorf("unexpected page: %s", page)
	}
}
