package loadgen

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"signet/testutil/pemtest"
)

func TestRunReusesTLSConnections(t *testing.T) {
	t.Parallel()
	const connections = 3
	var handshakes atomic.Int64
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, VerifyConnection: func(tls.ConnectionState) error {
		handshakes.Add(1)
		return nil
	}}
	server.StartTLS()
	defer server.Close()
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())

	_, err := Run(t.Context(), Config{
		Addr: server.Listener.Addr().String(), Connections: connections, Duration: time.Second, OnBoundary: func() {},
		TLS: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{*pemtest.NewCA(t).Issue(t, "bench.example.com").TLS()}},
		NewCaller: func() Caller {
			return func([]byte) ([]byte, error) { return []byte("GET / HTTP/1.1\r\nHost: bench\r\n\r\n"), nil }
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := handshakes.Load(); got != connections {
		t.Errorf("got %d handshakes, want %d", got, connections)
	}
}
