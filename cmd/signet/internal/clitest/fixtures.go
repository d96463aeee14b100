package clitest

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"signet/testutil/filetest"
)

// WantTexts fails the test for each part that is not in the text.
func WantTexts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("no %q in\n%s", part, text)
		}
	}
}

// NewDir writes files, given by their names, into a new directory, and returns the path of that
// directory.
func NewDir(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		filetest.Write(t, filepath.Join(dir, name), text)
	}
	return dir
}

// Answers returns a handler that always gives the same answer.
func Answers(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = w.Write([]byte(body))
	}
}

// FakeVault starts a Vault in which nothing is mounted. It answers the first sealedFor requests as
// a sealed Vault does. Then it accepts the token "operators" in the namespace "team".
func FakeVault(t *testing.T, sealedFor int32) (address string, requests *atomic.Int32) {
	t.Helper()
	requests = &atomic.Int32{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		namespace := "team"
		if r.URL.Path == "/v1/sys/health" {
			namespace = "" // it exists in the root namespace only
		}
		isAllowed := r.Header.Get("X-Vault-Token") == "operators" && r.Header.Get("X-Vault-Namespace") == namespace
		isMissing := strings.HasPrefix(r.URL.Path, "/v1/transit/keys/") || strings.Contains(r.URL.Path, "/role/") || strings.HasPrefix(r.URL.Path, "/v1/sys/policies/")
		isSealed := requests.Add(1) <= sealedFor
		switch {
		case isSealed:
			Answers(http.StatusServiceUnavailable, `{"errors":["Vault is sealed"]}`)(w, r)
		case !isAllowed:
			Answers(http.StatusForbidden, `{"errors":["2 errors occurred:\n\t* permission denied\n\t* invalid token\n\n"]}`)(w, r)
		case isMissing:
			Answers(http.StatusNotFound, `{"errors":[]}`)(w, r)
		default:
			if r.Method != http.MethodGet {
				t.Errorf("a dry run wrote: %s %s", r.Method, r.URL.Path)
			}
			Answers(http.StatusOK, `{"data":{}}`)(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL, requests
}

// Nowhere is an address that refuses connections.
const Nowhere = "http://127.0.0.1:1" // nothing listens on port 1
