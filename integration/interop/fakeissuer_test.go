package interop

import (
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"signet/integration/harness"
	"signet/testutil"
)

// A jwksFault is a way in which a JWKS request fails.
type jwksFault string

const (
	errorStatus      jwksFault = "a 503"
	malformedBody    jwksFault = "a malformed JWKS"
	closedConnection jwksFault = "a closed connection"
	// stalledConnection keeps the connection open, but never answers on it again, as when
	// the server's host has vanished.
	stalledConnection jwksFault = "a stalled connection"
)

var jwksFaults = []jwksFault{errorStatus, malformedBody, closedConnection, stalledConnection}

// A fakeIssuer publishes one key, as Signet does after `signet keys revoke --all`. Unlike
// Signet, it can fail individual JWKS requests.
type fakeIssuer struct {
	*httptest.Server

	mu       sync.Mutex
	key      *ecdsa.PrivateKey
	kid      string
	fault    jwksFault
	failures int // how many more JWKS requests fail
}

// newFakeIssuer returns an issuer that serves plain HTTP.
func newFakeIssuer(t *testing.T) *fakeIssuer {
	t.Helper()
	f := newUnstartedIssuer(t)
	f.Start()
	return f
}

// newHTTP2Issuer returns an issuer that serves HTTP/2, and a file with its certificate. Over
// HTTP/2, a request that times out leaves its connection open for the next request.
func newHTTP2Issuer(t *testing.T) (f *fakeIssuer, certificate string) {
	t.Helper()
	f = newUnstartedIssuer(t)
	f.EnableHTTP2 = true
	f.StartTLS()
	return f, testutil.WriteIn(t, t.TempDir(), "ca.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: f.Certificate().Raw}))
}

type connKey struct{}

func newUnstartedIssuer(t *testing.T) *fakeIssuer {
	t.Helper()
	f := &fakeIssuer{}
	mux := http.NewServeMux()
	mux.HandleFunc("/.well-known/jwks.json", f.serveJWKS)
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"issuer": %q, "jwks_uri": %q}`, f.URL, f.URL+"/.well-known/jwks.json")
	})
	f.Server = httptest.NewUnstartedServer(mux)
	f.Listener = stallingListener{f.Listener}
	f.Config.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		if tlsConn, ok := conn.(interface{ NetConn() net.Conn }); ok {
			conn = tlsConn.NetConn()
		}
		return context.WithValue(ctx, connKey{}, conn)
	}
	t.Cleanup(f.Close)
	f.replaceKey(t, "", 0)
	return f
}

// replaceKey revokes the key, and makes the next JWKS requests fail. It returns a token of
// the new key.
func (f *fakeIssuer) replaceKey(t *testing.T, fault jwksFault, failures int) (token string) {
	t.Helper()
	key, _ := harness.NewClusterKey(t)
	f.mu.Lock()
	f.key, f.kid, f.fault, f.failures = key, rand.Text(), fault, failures
	f.mu.Unlock()
	return f.token(t)
}

func (f *fakeIssuer) token(t *testing.T) string {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	options := new(jose.SignerOptions).WithType("at+jwt").WithHeader("kid", f.kid)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: f.key}, options)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	token, err := jwt.Signed(signer).Claims(jwt.Claims{
		Issuer:   f.URL,
		Subject:  "orders",
		Audience: jwt.Audience{billingAudience},
		ID:       rand.Text(),
		IssuedAt: jwt.NewNumericDate(now),
		Expiry:   jwt.NewNumericDate(now.Add(24 * time.Hour)), // outlasts any advance of a verifier's clock
	}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// failing reports whether the next JWKS request will fail.
func (f *fakeIssuer) failing() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failures > 0
}

func (f *fakeIssuer) serveJWKS(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	if f.failures == 0 {
		w.Header().Set("Cache-Control", "public, max-age=300")
		key := jose.JSONWebKey{Key: f.key.Public(), KeyID: f.kid, Algorithm: "ES256", Use: "sig"}
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{key}})
		return
	}
	f.failures--
	conn := r.Context().Value(connKey{}).(*stallingConn) //nolint:forcetypeassert // set by ConnContext
	switch f.fault {
	case errorStatus:
		w.WriteHeader(http.StatusServiceUnavailable)
	case malformedBody:
		_, _ = w.Write([]byte("<html>"))
	case closedConnection:
		_ = conn.Close()
	case stalledConnection:
		conn.stalled.Store(true)
	}
}

type stallingListener struct{ net.Listener }

func (l stallingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &stallingConn{Conn: conn}, nil
}

// A stallingConn discards what the server writes once stalled is set, and from then on leaves
// it to the client to close the connection.
type stallingConn struct {
	net.Conn

	stalled atomic.Bool
}

func (c *stallingConn) Write(data []byte) (int, error) {
	if c.stalled.Load() {
		return len(data), nil
	}
	return c.Conn.Write(data)
}

func (c *stallingConn) Close() error {
	if !c.stalled.Load() {
		return c.Conn.Close()
	}
	go func() {
		_ = c.SetReadDeadline(time.Time{})
		_, _ = io.Copy(io.Discard, c.Conn)
		_ = c.Conn.Close()
	}()
	return nil
}
