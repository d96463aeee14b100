package servecmd

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

var health = clitest.New(NewHealth)

// fakeOps starts a fake ops listener whose /readyz endpoint responds with the given status.
// The statusPage handler may be nil. It returns the listener's port and a function that stops it.
func fakeOps(t *testing.T, status int, statusPage http.Handler) (port string, stop func()) {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", "/livez")
		http.Error(w, "keys not loaded", status)
	})
	if statusPage != nil {
		mux.Handle("GET /status", statusPage)
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	_, port, _ = net.SplitHostPort(server.Listener.Addr().String())
	return port, server.Close
}

func TestHealth(t *testing.T) {
	for _, tt := range []struct {
		name, config string
		status       int
		wantCode     int
		want         string
	}{
		{"ready", `ops: {address: "127.0.0.1:PORT"}`, 200, clitest.ExitOK, "ready\n"},
		{"empty host", `ops: {address: ":PORT"}`, 200, clitest.ExitOK, "ready\n"},
		{"IPv4 wildcard", `ops: {address: "0.0.0.0:PORT"}`, 200, clitest.ExitOK, "ready\n"},
		{"IPv6 wildcard", `ops: {address: "[::]:PORT"}`, 200, clitest.ExitOK, "ready\n"},
		{"other sections are invalid", "ops: {address: \":PORT\"}\nissuer: 1\nopsx: 2", 200, clitest.ExitOK, "ready\n"},
		{"not ready", `ops: {address: ":PORT"}`, 503, clitest.ExitFailed, "503 Service Unavailable: keys not loaded\n"},
		{"redirect", `ops: {address: ":PORT"}`, 302, clitest.ExitFailed, "302 Found"},
		{"ephemeral port", `ops: {address: ":0"}`, 200, clitest.ExitFailed, "--ops-address"},
		{"unknown key", `ops: {address: ":PORT", port: 1}`, 200, clitest.ExitFailed, "ops.port: unknown key"},
		{"invalid YAML", `ops: {`, 200, clitest.ExitFailed, "invalid YAML"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			port, _ := fakeOps(t, tt.status, nil)
			path := testutil.TempFile(t, "signet.yaml", strings.ReplaceAll(tt.config, "PORT", port))
			stdout, stderr := health.Run(t, tt.wantCode, "health", "--config", path)
			if got := stdout + stderr; !strings.Contains(got, tt.want) {
				t.Errorf("got %q, want it to contain %q", got, tt.want)
			}
		})
	}
}

func TestHealthWithOpsAddressFlag(t *testing.T) {
	port, stop := fakeOps(t, http.StatusOK, nil)
	args := []string{"health", "--config", "missing.yaml", "--ops-address", ":" + port}
	health.Run(t, clitest.ExitOK, args...)
	stop()
	_, stderr := health.Run(t, clitest.ExitFailed, args...)
	clitest.WantContains(t, stderr, "no response from", "; check that a replica or keeper is running")
	health.Run(t, clitest.ExitUsage, "health", "--ops-address", port)
}

// Nothing about the status page changes the exit code or standard output.
func TestHealthWithoutListOfProblems(t *testing.T) {
	for name, c := range map[string]struct {
		page        http.Handler
		wantWarning bool
	}{
		"keeper":      {},
		"error":       {page: clitest.Respond(http.StatusInternalServerError, ""), wantWarning: true},
		"no response": {page: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }), wantWarning: true},
	} {
		port, _ := fakeOps(t, http.StatusOK, c.page)
		stdout, stderr := health.Run(t, clitest.ExitOK, "health", "--ops-address", ":"+port)
		if stdout != "ready\n" || (stderr != "") != c.wantWarning {
			t.Errorf("%s: got stdout %q and stderr %q, want a warning: %t", name, stdout, stderr, c.wantWarning)
		}
	}
}
