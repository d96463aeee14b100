package vaultapitest

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"signet/testutil/logtest"
	"signet/vaultkeys/vaultapi"
)

// conn is a Conn under test.
type conn struct {
	*vaultapi.Conn
	suite *suite
}

// connect returns a Conn. At the check's end, no secret may be in its log.
func (s *suite) connect(t *testing.T, login vaultapi.Credentials) *conn {
	t.Helper()
	log := &logtest.Buffer{}
	c, err := vaultapi.New(vaultapi.Config{
		Address: s.vault.Addr, Credentials: login, Registerer: prometheus.NewRegistry(),
		Logger: slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.wantNoSecret(t, "the log", log.String()) })
	return &conn{Conn: c, suite: s}
}

// run starts Run in the background. end stops it and waits for it; the check's cleanup calls
// end too.
func (c *conn) run(t *testing.T) (end func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = c.Run(ctx) // the error is always that of ctx
	}()
	end = func() {
		cancel()
		<-done
	}
	t.Cleanup(end)
	return end
}

// read sends a request that the policy allows.
func (c *conn) read(ctx context.Context) error {
	var out struct {
		Value string `json:"value"`
	}
	_, err := c.Read(ctx, c.suite.allowedPath(), &out)
	return err
}

// mustRead is read, and ends the check on an error.
func (c *conn) mustRead(t *testing.T) {
	t.Helper()
	if err := c.read(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// wantLogins sends a request, which must succeed, and then checks the number of logins.
func (c *conn) wantLogins(t *testing.T, want uint64) {
	t.Helper()
	c.mustRead(t)
	if got := c.Logins(); got != want {
		t.Fatalf("%d logins, want %d", got, want)
	}
}

// accessor returns the accessor of the token that the Conn uses. With the accessor, the tests can look up
// and revoke the token without knowing the token itself.
func (c *conn) accessor(t *testing.T) string {
	t.Helper()
	var self struct {
		Accessor string `json:"accessor"`
	}
	if _, err := c.Read(t.Context(), "auth/token/lookup-self", &self); err != nil || self.Accessor == "" {
		t.Fatalf("looking up the token in use: %v", err)
	}
	return self.Accessor
}

// fixed returns a function that always reads the same credential.
func fixed(s string) func() (string, error) { return func() (string, error) { return s, nil } }

// mustReadFor sends one request after another for as long as d, and ends the check at the first
// error.
func (c *conn) mustReadFor(t *testing.T, d time.Duration) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(d); time.Now().Before(end); <-tick.C {
		c.mustRead(t)
	}
}
