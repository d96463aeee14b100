package clitest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"signet/testutil"
)

// WantContains fails the test unless text contains all of the given substrings.
func WantContains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("got:\n%[2]s\nwant it to contain %[1]q", part, text)
		}
	}
}

// NewDir writes the given files, keyed by name, to a temporary directory and returns the
// directory's path.
func NewDir(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		testutil.WriteFile(t, filepath.Join(dir, name), text)
	}
	return dir
}

// Respond returns a handler that always sends the given response.
func Respond(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = w.Write([]byte(body))
	}
}

// FakeVault starts a fake Vault with no mounts. The server is sealed for the first
// sealedFor requests, and then accepts the token "operator-token" in the namespace "team".
func FakeVault(t *testing.T, sealedFor int32) (address string, requests *atomic.Int32) {
	t.Helper()
	requests = &atomic.Int32{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		namespace := "team"
		if r.URL.Path == "/v1/sys/health" {
			namespace = "" // this endpoint exists only in the root namespace
		}
		allowed := r.Header.Get("X-Vault-Token") == "operator-token" && r.Header.Get("X-Vault-Namespace") == namespace
		missing := strings.HasPrefix(r.URL.Path, "/v1/transit/keys/") || strings.Contains(r.URL.Path, "/role/") || strings.HasPrefix(r.URL.Path, "/v1/sys/policies/")
		sealed := requests.Add(1) <= sealedFor
		switch {
		case sealed:
			Respond(http.StatusServiceUnavailable, `{"errors":["Vault is sealed"]}`)(w, r)
		case !allowed:
			Respond(http.StatusForbidden, `{"errors":["2 errors occurred:\n\t* permission denied\n\t* invalid token\n\n"]}`)(w, r)
		case missing:
			Respond(http.StatusNotFound, `{"errors":[]}`)(w, r)
		default:
			if r.Method != http.MethodGet {
				t.Errorf("unexpected write in a dry run: %s %s", r.Method, r.URL.Path)
			}
			Respond(http.StatusOK, `{"data":{}}`)(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL, requests
}

// ClosedAddr returns a loopback host:port that refuses connections. The port is bound but not
// listening, so no other process can take it during the test.
func ClosedAddr(t *testing.T) string {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Close(fd) })
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	addr, err := syscall.Getsockname(fd)
	bound, ok := addr.(*syscall.SockaddrInet4)
	if !ok {
		t.Fatalf("Getsockname() = %v, %v", addr, err)
	}
	return fmt.Sprintf("127.0.0.1:%d", bound.Port)
}
