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
	// Cert and Key are the PEM files of a client certificate. If the Conn uses [Cert]
	// credentials, logins and token renewals present the certificate from those credentials
	// instead.
	Cert, Key string
	// ServerName is the name to verify in the server's certificate, even after a redirect
	// from a standby node. It defaults to the host being dialed.
	ServerName string
}

// newTLSConfig returns the TLS configuration for connections to Vault, without the trusted
// CAs. The client certificate and key are reread for each handshake. If they fail to load,
// the last valid pair is used, because the two files cannot be replaced atomically.
func newTLSConfig(c TLSConfig) (*tls.Config, error) {
	var current atomic.Pointer[tls.Certificate]
	current.Store(&tls.Certificate{}) // an empty value means that no certificate is sent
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
		// Config.Certificates is not used because crypto/tls would then send the
		// certificate only if the server listed its issuer as an acceptable CA.
		GetClientCertificate: func(r *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if loginCert, ok := r.Context().Value(clientCertKey{}).(*tls.Certificate); ok {
				return loginCert, nil
			}
			_ = reload() // keeps the last valid pair on failure
			return current.Load(), nil
		},
	}, nil
}

// CertificateRequired reports whether err means that the server requires a client
// certificate and did not receive one. It matches the text of the TLS alert (RFC 8446
// section 6.2), because crypto/tls does not export the type of a received alert.
func CertificateRequired(err error) bool {
	return strings.Contains(err.Error(), "tls: certificate required")
}
