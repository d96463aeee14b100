package tlsutil_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io/fs"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/internal/multidial"
	"signet/internal/tlsutil"
	"signet/testutil"
	"signet/testutil/pemtest"
)

func TestLoadCAs(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	path := filepath.Join(t.TempDir(), "ca.pem")
	if _, err := tlsutil.LoadCAs(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing file: got %v, want %v", err, fs.ErrNotExist)
	}
	testutil.WriteFile(t, path, "no PEM\n")
	if _, err := tlsutil.LoadCAs(path); err == nil || !strings.Contains(err.Error(), "no certificate in "+path) {
		t.Errorf("file without certificates: got %v, want a \"no certificate\" error", err)
	}
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	testutil.WriteFile(t, path, "\ufeff"+string(certificate))
	pool, err := tlsutil.LoadCAs(path)
	if err != nil {
		t.Fatal(err)
	}
	if n := len(pool.Subjects()); n != 1 { //nolint:staticcheck // SA1019: Subjects is inaccurate only for the system pool
		t.Errorf("got %d certificates, want 1", n)
	}
}

// Each new connection trusts the CAs that are currently in the CA file. If the file holds
// no certificate, the dialer falls back to the file's last valid contents.
func TestDialer(t *testing.T) {
	t.Parallel()
	otherCA, _ := pemtest.Pair(t, "other.test")
	serverCA, serverKey := pemtest.Pair(t, "server.test")
	pair, err := tlsutil.LoadPair(testutil.TempFile(t, "cert.pem", serverCA), testutil.TempFile(t, "key.pem", serverKey))
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(nil)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	server.StartTLS()
	defer server.Close()

	caFile := filepath.Join(t.TempDir(), "ca.pem")
	if _, err := tlsutil.Dialer(multidial.Dialer{Timeout: time.Minute}, &tls.Config{}, caFile); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing file: got %v, want %v", err, fs.ErrNotExist)
	}
	testutil.WriteFile(t, caFile, otherCA)
	dial, err := tlsutil.Dialer(multidial.Dialer{Timeout: time.Minute}, &tls.Config{}, caFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name     string
		content  string // of caFile
		succeeds bool
	}{
		{name: "wrong CA", content: otherCA, succeeds: false},
		{name: "server's CA", content: serverCA, succeeds: true},
		{name: "key instead of a certificate", content: serverKey, succeeds: true},
		{name: "commented out with //", content: "// " + serverCA, succeeds: false},
		{name: "invalid after the CA was commented out", content: serverKey, succeeds: false},
		{name: "restored", content: serverCA, succeeds: true},
		{name: "half written", content: "-----BEGIN CERTIFICATE-----\nMIIB", succeeds: true},
		{name: "commented out with #", content: "# " + serverCA, succeeds: false},
		{name: "restored again", content: serverCA, succeeds: true},
		{name: "wrong CA again", content: otherCA, succeeds: false},
	} {
		testutil.WriteFile(t, caFile, c.content)
		conn, err := dial(t.Context(), "tcp", server.Listener.Addr().String())
		if succeeds := err == nil; succeeds != c.succeeds {
			t.Errorf("%s: got error %v, want success = %v", c.name, err, c.succeeds)
		}
		if err == nil {
			_ = conn.Close()
		}
	}
}

// Remedy suggests trusting a CA only if the error is an x509.UnknownAuthorityError.
func TestRemedy(t *testing.T) {
	t.Parallel()
	certificate := &x509.Certificate{DNSNames: []string{"a.example.com"}}
	for want, errs := range map[string][]error{
		"trust the CA": {x509.UnknownAuthorityError{}, errors.New("a proxy says: certificate has expired or is not yet valid")},
		"renew the server's certificate, or correct the local clock": {x509.CertificateInvalidError{Reason: x509.Expired}},
		"use a hostname that the server's certificate covers": {
			x509.HostnameError{Certificate: certificate, Host: "b.example.com"},
			x509.HostnameError{Certificate: certificate, Host: "127.0.0.1"},
			x509.HostnameError{Certificate: &x509.Certificate{}, Host: "b.example.com"},
		},
	} {
		for _, err := range errs {
			if got := tlsutil.Remedy(&tls.CertificateVerificationError{Err: err}, "trust the CA"); got != want {
				t.Errorf("%v: got %q, want %q", err, got, want)
			}
		}
	}
}

func TestLoadCAsRejectsOversizedFile(t *testing.T) {
	path := testutil.TempFile(t, "ca.pem", "")
	if err := os.Truncate(path, 8<<30); err != nil { // creates a sparse file
		t.Fatal(err)
	}
	if _, err := tlsutil.LoadCAs(path); err == nil || !strings.Contains(err.Error(), "larger than 16 MiB") {
		t.Errorf("got error %v, want one that names the size limit", err)
	}
}
