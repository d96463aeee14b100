// Package tlsutil reads the PEM files that an operator names in a configuration: certificate
// authorities to trust, and certificates with their keys. It also opens TLS connections that trust
// these authorities ([Dialer]), requests documents over such connections ([Get]), and has the TLS of a
// server ([ServerConfig]).
//
// The package does not watch the files. Instead it reads the authorities again for each new connection, and the
// certificate of a server if the last reading is some seconds old.
package tlsutil

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// ReadPEM reads a PEM file. It removes the byte order mark that some editors write at the beginning,
// because Go would not find the first certificate after such a mark.
func ReadPEM(path string) ([]byte, error) {
	f, err := os.Open(path) //nolint:gosec // G304: the operator names the file
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // read-only
	pem, err := io.ReadAll(io.LimitReader(f, maxPEMSize+1))
	if len(pem) > maxPEMSize {
		return nil, fmt.Errorf("%s is larger than %d MiB; check that it is a PEM file", path, maxPEMSize>>20)
	}
	return bytes.TrimPrefix(pem, []byte("\ufeff")), err
}

const maxPEMSize = 16 << 20

// LoadCAs reads the certificate authorities in a PEM file. A file without any certificate is an
// error, because with an empty list no connection would work.
func LoadCAs(path string) (*x509.CertPool, error) {
	pem, err := ReadPEM(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("no certificate in %s", path)
	}
	return pool, nil
}

// Dialer returns a function that opens TLS connections, for http.Transport and go-redis. Each
// connection trusts the certificate authorities that are in caFile at that time, so an operator
// can replace the file without a restart. If the file has become unusable, connections trust the
// authorities that were last read from it. If caFile is "", they trust those of the system.
func Dialer(dialer *net.Dialer, config *tls.Config, caFile string) (func(ctx context.Context, network, address string) (net.Conn, error), error) {
	if caFile == "" {
		return (&tls.Dialer{NetDialer: dialer, Config: config}).DialContext, nil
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
		}
		trusting := config.Clone()
		trusting.RootCAs = lastGood.Load()
		return (&tls.Dialer{NetDialer: dialer, Config: trusting}).DialContext(ctx, network, address)
	}, nil
}

// NewClient returns an HTTP client for a single request with credentials. It trusts the
// authorities in caFile, or, if that is "", those of the system. It follows no redirects, because
// another server would get the credentials.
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

// Remedy returns what to do about a server whose certificate was refused. trust is the remedy if its authority is
// not known here. Remedy judges by the error's text, because the packages between have lost its type.
func Remedy(err error, trust string) string {
	says := func(texts ...string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(err.Error(), text) })
	}
	switch {
	case says("certificate has expired or is not yet valid"):
		return "renew the server's certificate, or correct the clock of this machine"
	case says("certificate is valid for", "certificate is not valid for any names", "cannot validate certificate for"):
		return "use a name of the server that its certificate has"
	}
	return trust
}

const maxDocument = 1 << 20

// ResponseError is the error for an answer that is not the requested document. Clients may see the text of
// this error, because the text only says what is wrong with the answer. Other errors may say how the
// server is reached.
type ResponseError struct {
	// Reason says what is wrong, such as "is answered with 502 Bad Gateway".
	Reason string
}

// Error calls the document "it": callers name the document beside the error.
func (b *ResponseError) Error() string { return "it " + b.Reason }

// Get requests a small document from another server, such as its public keys. caFile is as for [NewClient].
// bearer is a token to send; "" = none.
func Get(ctx context.Context, url, caFile, bearer string) ([]byte, error) {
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
	if bearer != "" {
		request.Header.Set("Authorization", "Bearer "+bearer)
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return nil, &ResponseError{"is answered with " + response.Status}
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, maxDocument+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxDocument {
		return nil, &ResponseError{fmt.Sprintf("is larger than %d bytes", maxDocument)}
	}
	return text, nil
}
