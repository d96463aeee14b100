package vaultapi

import (
	"crypto/tls"
	"fmt"
	"strings"
	"sync/atomic"

	"signet/internal/tlsutil"
)

// TLSConfig holds the optional TLS settings of a [Conn].
type TLSConfig struct {
	// Cert and Key are the PEM files of a client certificate. A login with [Cert] credentials
	// and its renewals present their own certificate instead.
	Cert, Key string
	// ServerName is the name to verify, also after a standby's redirect. It defaults to the
	// host being dialed.
	ServerName string
}

// newTLSConfig returns the configuration for handshakes with Vault, except for the trusted
// CAs. It rereads the client certificate for each handshake and falls back to the last valid
// pair, because the two files cannot be replaced atomically.
func newTLSConfig(c TLSConfig) (*tls.Config, error) {
	var current atomic.Pointer[tls.Certificate]
	current.Store(&tls.Certificate{}) // an empty certificate sends none
	reload := func() error {
		if c.Cert == "" && c.Key == "" {
			return nil
		}
		pair, err := tlsutil.LoadPair(c.Cert, c.Key)
		if err == nil {
			current.Store(&pair)
		}
		return err
	}
	if err := reload(); err != nil {
		return nil, fmt.Errorf("loading the client certificate: %w", err)
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		ServerName: c.ServerName,
		// With Config.Certificates, crypto/tls would send the certificate only if the server
		// lists its issuer as an acceptable CA.
		GetClientCertificate: func(r *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if loginCert, ok := r.Context().Value(clientCertificate{}).(*tls.Certificate); ok {
				return loginCert, nil
			}
			_ = reload() // keeps the last valid pair on failure
			return current.Load(), nil
		},
	}, nil
}

// CertificateRequired reports whether err comes from a server that requires a client
// certificate and received none. It matches the text of the TLS alert (RFC 8446 section 6.2),
// because crypto/tls does not export the type of a received alert.
func CertificateRequired(err error) bool {
	return strings.Contains(err.Error(), "tls: certificate required")
}
