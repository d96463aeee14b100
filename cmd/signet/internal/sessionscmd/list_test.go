package sessionscmd

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"signet/cmd/signet/internal/clitest"
	"signet/config"
	"signet/refresh"
	"signet/testutil"
	"signet/testutil/expect"
)

// countingWriter counts its writes.
type countingWriter struct {
	io.Writer

	writes *atomic.Int64
}

func (w countingWriter) Write(p []byte) (int, error) {
	w.writes.Add(1)
	return w.Writer.Write(p)
}

// countRoundTrips puts a proxy between the commands and Redis. The proxy counts the pieces in which
// requests arrive, and each round trip has at least one.
func (f *sessionsFixture) countRoundTrips() *atomic.Int64 {
	f.t.Helper()
	listener, err := new(net.ListenConfig).Listen(f.t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { _ = listener.Close() })
	addr := f.redis.Addr()
	testutil.WriteFile(f.t, f.config, strings.Replace(string(testutil.ReadFile(f.t, f.config)), addr, listener.Addr().String(), 1))

	var pieces atomic.Int64
	forward := func(client net.Conn) {
		defer client.Close() //nolint:errcheck // the command reports a failure
		server, err := new(net.Dialer).DialContext(f.t.Context(), "tcp", addr)
		if err != nil {
			return
		}
		defer server.Close() //nolint:errcheck // the command reports a failure
		go func() { _, _ = io.Copy(client, server) }()
		_, _ = io.Copy(countingWriter{server, &pieces}, client)
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go forward(client)
		}
	}()
	return &pieces
}

// Every client has a quota and every fifth a session. The first has more than a page of sessions.
func TestListSharesRoundTripsAmongClients(t *testing.T) {
	const numClients = 500
	f := newSessionsFixture(t)
	now := time.Now().UTC().Truncate(time.Second)
	f.redis.SetTime(now)

	var entries strings.Builder
	var want []clientCount
	for i := range numClients {
		c := clientCount{ClientID: fmt.Sprintf("app-%03d", i), Quota: quotaUse{Limit: i + 1}}
		if i%5 == 0 {
			c.Sessions, c.LastUsedAt = 1, now
		}
		if i == 0 {
			c.Sessions = refresh.DefaultLimit + 1
		}
		for range c.Sessions {
			f.login("user:alice", c.ClientID, "")
		}
		c.Quota.Used = c.Sessions
		want = append(want, c)
		fmt.Fprintf(&entries, `  - {id: %s, grants: [issue, refresh_token], audiences: [api], scopes: [profile], subjects: ["user:*"], session_quota: %d}`+"\n",
			c.ClientID, c.Quota.Limit)
	}
	cfg, err := config.Load(f.config)
	if err != nil {
		t.Fatal(err)
	}
	testutil.WriteFile(t, cfg.Clients.File, "clients:\n"+entries.String())
	roundTrips := f.countRoundTrips()

	text, _ := f.sessions(clitest.ExitOK, "list", "-o", "json")

	var got struct{ Clients []clientCount }
	if err := json.Unmarshal([]byte(text), &got); err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "counts", got.Clients, want)
	if n, limit := roundTrips.Load(), int64(numClients/10); n == 0 || n > limit {
		t.Errorf("got %d round trips, want 1 to %d", n, limit)
	}
}
