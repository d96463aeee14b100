// Package tlsutil loads CA bundles and key pairs from PEM files, and builds TLS clients
// ([Dialer], [Get]) and servers ([ServerConfig]) from them.
//
// The package does not watch the files. It rereads a CA bundle for each new connection, and
// rereads a server certificate at most once every few seconds.
package tlsutil

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"signet/internal/multidial"
)

// readFile reads a certificate or key file. The file may be a pipe, as in the shell's
// process substitution.
func readFile(path string) ([]byte, error) {
	f, err := os.Open(path) //nolint:gosec // G304: the operator names the file
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // read-only
	data, err := io.ReadAll(io.LimitReader(f, MaxFileSize+1))
	if len(data) > MaxFileSize {
		return nil, errTooLarge(path)
	}
	return data, err
}

// LoadCAs reads a PEM CA bundle. A file without certificates is an error, because an
// empty pool rejects every connection.
func LoadCAs(path string) (*x509.CertPool, error) {
	data, err := readFile(path)
	if err != nil {
		return nil, err
	}
	bundle, err := ParseBundle(path, data)
	if err != nil {
		return nil, err
	}
	return bundle.Pool(), nil
}

// Dialer returns a TLS dial function for http.Transport and go-redis. The function rereads
// caFile for each connection, so the file can be replaced without a restart. If the file
// becomes unreadable or invalid, the function keeps the last valid CAs, unless they have been
// commented out. If caFile is the empty string, the function uses the system roots.
func Dialer(dialer multidial.Dialer, config *tls.Config, caFile string) (func(ctx context.Context, network, address string) (net.Conn, error), error) {
	if caFile == "" {
		return func(ctx context.Context, network, address string) (net.Conn, error) {
			return dialer.DialTLS(ctx, network, address, config)
		}, nil
	}

	pool, err := LoadCAs(caFile)
	if err != nil {
		return nil, err
	}
	var lastGood atomic.Pointer[x509.CertPool]
	lastGood.Store(pool)

	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if pool, err := LoadCAs(caFile); err == nil {
			lastGood.Store(pool)
		} else if errors.Is(err, errCommentedOut) {
			lastGood.Store(x509.NewCertPool())
			return nil, err
		}
		connConfig := config.Clone()
		connConfig.RootCAs = lastGood.Load()
		return dialer.DialTLS(ctx, network, address, connConfig)
	}, nil
}

// NewClient returns an HTTP client for a single authenticated request. It trusts caFile, or
// the system roots if caFile is empty. It does not follow redirects, which could leak the
// credentials.
func NewClient(caFile string) (*http.Client, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if caFile != "" {
		pool, err := LoadCAs(caFile)
		if err != nil {
			return nil, err
		}
		config.RootCAs = pool
	}
	return &http.Client{
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}

// Remedy suggests a fix for a certificate verification error. For an unknown CA or any
// unrecognized error, it returns trustAdvice, which should explain how to trust a CA.
func Remedy(err error, trustAdvice string) string {
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return "renew the server's certificate, or correct the local clock"
	}
	if errors.As(err, new(x509.HostnameError)) {
		return "use a hostname that the server's certificate covers"
	}
	return trustAdvice
}

const maxDocumentSize = 1 << 20

// A ResponseError indicates that a server responded with something other than the requested
// document. Its text is safe to show to clients. The text of other errors is not, because
// it may reveal how the server is reached.
type ResponseError struct {
	// Reason is a verb phrase such as "returned 502 Bad Gateway".
	Reason string
	// Status is the HTTP status if that is what is wrong, and otherwise zero.
	Status int
}

// Error implements the error interface. The message does not include the document's name or
// URL, so callers should add that context.
func (e *ResponseError) Error() string { return "the source " + e.Reason }

// Get fetches a small document such as a JWKS. It trusts the CAs in caFile, or the system
// roots if caFile is empty. If bearerToken is not empty, it is sent in the Authorization
// header.
func Get(ctx context.Context, url, caFile, bearerToken string) ([]byte, error) {
	client, err := NewClient(caFile)
	if err != nil {
		return nil, err
	}
	client.Timeout = 10 * time.Second

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept", "application/jwk-set+json, application/json")
	if bearerToken != "" {
		request.Header.Set("Authorization", "Bearer "+bearerToken)
	}

	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return nil, &ResponseError{Reason: "returned " + response.Status, Status: response.StatusCode}
	}

	text, err := io.ReadAll(io.LimitReader(response.Body, maxDocumentSize+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxDocumentSize {
		return nil, &ResponseError{Reason: fmt.Sprintf("returned more than %d bytes", maxDocumentSize)}
	}
	return text, nil
}
