package dialing_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"signet/internal/multidial"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/pemtest"
)

// go-redis needs the socket to notice that the server has closed it.
func TestConnectionIsNotWrapped(t *testing.T) {
	t.Parallel()
	address := listen(t, "127.0.0.1:0").Addr().String()
	for _, host := range []string{oneAddress, "127.0.0.1", ""} {
		t.Run(host, func(t *testing.T) {
			t.Parallel()
			conn, err := multidial.Dialer{Timeout: time.Minute}.DialContext(t.Context(), "tcp", withHost(host, address))
			if _, ok := conn.(*net.TCPConn); !ok {
				t.Fatalf("got %T, %v, want a *net.TCPConn", conn, err)
			}
			_ = conn.Close()
		})
	}
}

// The Vault client falls back to a proxy only after a dial error.
func TestFailureIsDialError(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]struct {
		address string
		timeout time.Duration
	}{
		"connection refused": {oneAddress + ":" + testutil.FreePort(t), time.Minute},
		"no such host":       {"unknown.test:1", time.Minute},
		"missing port":       {oneAddress, time.Minute},
		"timeout":            {behindSilentAddress(t, listenSilently(t, "127.0.0.1:0")), 100 * time.Millisecond},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			d := multidial.Dialer{Timeout: c.timeout}
			_, plainErr := d.DialContext(t.Context(), "tcp", c.address)
			_, tlsErr := d.DialTLS(t.Context(), "tcp", c.address, &tls.Config{})

			for _, err := range []error{plainErr, tlsErr} {
				op, ok := errors.AsType[*net.OpError](err)
				if !ok {
					t.Fatalf("got %T (%v), want a *net.OpError", err, err)
				}

				expect.Equal(t, "Op", op.Op, "dial")
				if !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want an error with %q", err, want)
				}
			}
		})
	}
}

func TestHandshakeVerifiesConfiguredName(t *testing.T) {
	t.Parallel()
	ca := pemtest.NewCA(t)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca.PEM()))
	server := httptest.NewUnstartedServer(nil)
	server.TLS = serverTLS(t, ca, oneAddress)
	server.StartTLS()
	t.Cleanup(server.Close)

	for name, c := range map[string]struct {
		host, serverName string
		valid            bool
	}{
		"the host":            {host: oneAddress, valid: true},
		"another host":        {host: "127.0.0.1"},
		"the server name":     {host: "127.0.0.1", serverName: oneAddress, valid: true},
		"another server name": {host: oneAddress, serverName: "other.test"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := &tls.Config{RootCAs: roots, ServerName: c.serverName}
			conn, err := multidial.Dialer{Timeout: time.Minute}.DialTLS(t.Context(), "tcp", withHost(c.host, server.Listener.Addr().String()), config)
			_, connected := conn.(*tls.Conn)

			_, mismatch := errors.AsType[x509.HostnameError](err)
			if connected != c.valid || mismatch == c.valid {
				t.Errorf("got %T, %v, want valid = %t", conn, err, c.valid)
			}
			if config.ServerName != c.serverName {
				t.Errorf("the caller's configuration now names %q", config.ServerName)
			}

			if connected {
				_ = conn.Close()
			}
		})
	}
}

// serverTLS returns a configuration whose certificate is valid for name and for no IP address.
func serverTLS(t *testing.T, ca *pemtest.Certificate, name string) *tls.Config {
	t.Helper()
	cert := ca.Issue(t, name, func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} })
	return &tls.Config{Certificates: []tls.Certificate{*cert.TLS()}}
}

func TestTimeoutCoversHandshake(t *testing.T) {
	t.Parallel()
	address := listen(t, "127.0.0.1:0").Addr().String() // never responds
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := multidial.Dialer{Timeout: 100 * time.Millisecond}.DialTLS(ctx, "tcp", address, &tls.Config{})
	if netErr, ok := errors.AsType[net.Error](err); !ok || !netErr.Timeout() {
		t.Errorf("got %v, want a timeout", err)
	}
	if ctx.Err() != nil {
		t.Error("the context ended before the dialer's own timeout")
	}
}

func TestFailedHandshakeClosesSocket(t *testing.T) {
	t.Parallel()
	listener := listen(t, "127.0.0.1:0")
	invalid := &tls.Config{MinVersion: tls.VersionTLS13, MaxVersion: tls.VersionTLS12}
	if _, err := (multidial.Dialer{Timeout: time.Minute}).DialTLS(t.Context(), "tcp", listener.Addr().String(), invalid); err == nil {
		t.Fatal("got no error")
	}
	conn, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err := io.ReadAll(conn); err != nil {
		t.Errorf("got %v, want the end of the stream", err)
	}
}
