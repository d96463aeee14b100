package vault_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"signet/testutil"
	"signet/vaultkeys/vaultapi"
)

// testConn wraps the [vaultapi.Conn] under test.
type testConn struct {
	*vaultapi.Conn
	suite *connSuite
}

// connect returns a Conn whose log is checked for secrets when the test ends.
func (s *connSuite) connect(t *testing.T, creds vaultapi.Credentials) *testConn {
	t.Helper()
	log := &testutil.LogBuffer{}
	c, err := vaultapi.New(vaultapi.Config{
		Timeout: 30 * time.Second, // the machine may be busy
		Address: s.vault.Addr, Credentials: creds, Registerer: prometheus.NewRegistry(),
		Logger: slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.wantNoSecret(t, "the log", log.String()) })
	return &testConn{Conn: c, suite: s}
}

// run calls Conn.Run in the background. The returned function cancels Run and waits for it
// to return. It is also called automatically when the test ends.
func (c *testConn) run(t *testing.T) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = c.Run(ctx) // always returns ctx.Err()
	}()
	stop = func() {
		cancel()
		<-done
	}
	t.Cleanup(stop)
	return stop
}

// read sends a read request that the suite's policy allows.
func (c *testConn) read(ctx context.Context) error {
	var out struct {
		Value string `json:"value"`
	}
	_, err := c.Read(ctx, c.suite.allowedPath(), &out)
	return err
}

func (c *testConn) mustRead(t *testing.T) {
	t.Helper()
	if err := c.read(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// wantLogins sends a request that must succeed and then checks the login count.
func (c *testConn) wantLogins(t *testing.T, want uint64) {
	t.Helper()
	c.mustRead(t)
	if got := c.Logins(); got != want {
		t.Fatalf("got %d logins, want %d", got, want)
	}
}

// accessor returns the accessor of the Conn's token, which lets tests look up and revoke the
// token without knowing it.
func (c *testConn) accessor(t *testing.T) string {
	t.Helper()
	var self struct {
		Accessor string `json:"accessor"`
	}
	if _, err := c.Read(t.Context(), "auth/token/lookup-self", &self); err != nil || self.Accessor == "" {
		t.Fatalf("looking up the token in use: %v", err)
	}
	return self.Accessor
}

// staticSource returns a credential source that always returns s.
func staticSource(s string) func() (string, error) { return func() (string, error) { return s, nil } }

// mustReadFor sends requests for the duration d and fails the test on the first error.
func (c *testConn) mustReadFor(t *testing.T, d time.Duration) {
	t.Helper()
	c.mustRead(t) // a slow login must not count toward d
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(d); time.Now().Before(end); <-tick.C {
		c.mustRead(t)
	}
}
