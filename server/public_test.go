package server

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"golang.org/x/net/netutil"
)

// TestFullHouse takes all connections of a server: one by a request that is under way, and the others by callers that
// have their answers. A new caller must get an answer, and the request under way too.
func TestFullHouse(t *testing.T) {
	t.Parallel()
	for protocol, isHTTP2 := range map[string]bool{"HTTP/1.1": false, "HTTP/2.0": true} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			const limit = 8
			var log strings.Builder
			public := &server{}
			c := newEvictor(public, limit, slog.New(slog.NewTextHandler(&log, nil)), nil)
			began, mayEnd := make(chan struct{}), make(chan struct{})
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/slow" {
					close(began)
					<-mayEnd
				}
			}))
			server.Listener = netutil.LimitListener(server.Listener, limit)
			server.Config.ConnState = public.noteState
			server.EnableHTTP2 = isHTTP2
			server.StartTLS()
			defer server.Close()
			go func() { _ = c.Run(t.Context()) }()

			slowEnded := make(chan struct{})
			go func() {
				defer close(slowEnded)
				askOnNewConnection(t, server, "/slow", protocol)
			}()
			<-began
			for range limit { // the last of them finds no room
				askOnNewConnection(t, server, "/", protocol)
			}
			close(mayEnd)
			<-slowEnded

			if full, closed := testutil.ToFloat64(c.full), testutil.ToFloat64(c.closed); full != 1 || closed < 1 {
				t.Errorf("full = %v, and %v connections were closed; want 1, and 1 or more", full, closed)
			}
			if n := strings.Count(log.String(), "all connections are taken"); n != 1 {
				t.Errorf("the log says it %d times, want once:\n%s", n, &log)
			}
		})
	}
}

// TestEvictorSpares has one connection of each kind. Only the one that has been idle for long may be closed.
func TestEvictorSpares(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		public := &server{}
		open := func(states ...http.ConnState) net.Conn {
			conn, _ := net.Pipe()
			for _, state := range states {
				public.noteState(conn, state)
			}
			return conn
		}
		conns := map[string]net.Conn{
			"new":           open(http.StateNew),
			"active":        open(http.StateNew, http.StateActive),
			"idle for long": open(http.StateNew, http.StateActive, http.StateIdle),
		}
		time.Sleep(time.Minute)
		conns["just used"] = open(http.StateNew, http.StateActive, http.StateIdle)

		newEvictor(public, 64, slog.New(slog.DiscardHandler), nil).closeLongestIdle()
		synctest.Wait()
		for kind, conn := range conns {
			if isClosed := conn.SetDeadline(time.Time{}) != nil; isClosed != (kind == "idle for long") {
				t.Errorf("%s: closed: %v", kind, isClosed)
			}
		}
	})
}

// askOnNewConnection leaves the connection open.
func askOnNewConnection(t *testing.T, server *httptest.Server, path, wantProtocol string) {
	t.Helper()
	transport, _ := server.Client().Transport.(*http.Transport)
	client := &http.Client{Transport: transport.Clone(), Timeout: 30 * time.Second}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+path, nil) // which net/http does not repeat
	if err != nil {
		t.Error(err)
		return
	}
	response, err := client.Do(request)
	if err != nil {
		t.Error(err)
		return
	}
	_, _ = io.Copy(io.Discard, response.Body)
	_ = response.Body.Close()
	if response.Proto != wantProtocol {
		t.Errorf("the protocol is %s, want %s", response.Proto, wantProtocol)
	}
}
