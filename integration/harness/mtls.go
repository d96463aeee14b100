package harness

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"signet/testutil"
	"signet/testutil/pemtest"
)

// An MTLSStack is a Stack whose replica has a mutual TLS listener. The stack has three
// more clients: "orders", "billing" and "retired". Only "billing" receives certificate-bound
// tokens. Each client authenticates with a certificate that CA issued for the client's
// [SPIFFEID].
type MTLSStack struct {
	*Stack

	CA         *pemtest.Certificate
	Address    string // address of the mutual TLS listener
	ServerCert string // path to the server certificate
}

// SPIFFEID returns the URI SAN of a client's certificate.
func SPIFFEID(client string) string { return "spiffe://example.com/shop/" + client }

// NewMTLSStack is like [New] but starts an MTLSStack.
func NewMTLSStack(t testing.TB) *MTLSStack {
	t.Helper()
	cert, key := pemtest.Pair(t, "localhost")
	s := &MTLSStack{CA: pemtest.NewCA(t), Address: FreeAddr(t), ServerCert: testutil.TempFile(t, "tls.pem", cert)}
	caFile := testutil.TempFile(t, "ca.pem", s.CA.PEM())
	var entries strings.Builder
	for _, id := range []string{"orders", "billing", "retired"} {
		fmt.Fprintf(&entries, "  - {id: %s, certificates: [{ca_cert: %q, uri: %q}], certificate_bound: %t, grants: [client_credentials], audiences: [https://api.example.com]}\n",
			id, caFile, SPIFFEID(id), id == "billing")
	}
	listen := fmt.Sprintf("listen: {mtls: {address: %q, url: %q, cert: %q, key: %q}, ", s.Address, "https://"+s.Address, s.ServerCert, testutil.TempFile(t, "tls-key.pem", key))
	s.Stack = New(t, &Options{
		Clients:    entries.String(),
		EditConfig: func(config string) string { return strings.Replace(config, "listen: {", listen, 1) },
	})
	return s
}

// An MTLSClient requests tokens with a renewable certificate. It reuses connections.
type MTLSClient struct {
	ID, TokenURL string
	Certificate  atomic.Pointer[tls.Certificate] // presented in the next handshake
	Handshakes   atomic.Int64                    // handshakes that asked for a certificate
	Transport    *http.Transport
}

// NewClient returns a client of the mutual TLS listener.
func (s *MTLSStack) NewClient(t testing.TB, id string, certificate *pemtest.Certificate, http2 bool) *MTLSClient {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(testutil.ReadFile(t, s.ServerCert))
	c := &MTLSClient{ID: id, TokenURL: "https://" + s.Address + "/oauth2/token"}
	c.Certificate.Store(certificate.TLS())
	// The listener prefers HTTP/1.1, so a client gets HTTP/2 only if it offers nothing else.
	protocols := new(http.Protocols)
	protocols.SetHTTP1(!http2)
	protocols.SetHTTP2(http2)
	c.Transport = &http.Transport{Protocols: protocols, TLSClientConfig: &tls.Config{
		RootCAs: roots, MinVersion: tls.VersionTLS12, ClientSessionCache: tls.NewLRUClientSessionCache(1),
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			c.Handshakes.Add(1)
			return c.Certificate.Load(), nil
		},
	}}
	t.Cleanup(c.Transport.CloseIdleConnections)
	return c
}

// TryToken requests an access token once. If Signet rejects the request, the error contains
// the response body.
func (c *MTLSClient) TryToken() (string, error) {
	client := &http.Client{Transport: c.Transport, Timeout: httpClient.Timeout}
	resp, err := client.PostForm(c.TokenURL, url.Values{"grant_type": {"client_credentials"}, "client_id": {c.ID}}) //nolint:noctx // the client has a timeout
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return "", err
	}
	var tokens struct {
		AccessToken string `json:"access_token"`
	}
	if resp.StatusCode != http.StatusOK || json.Unmarshal(body, &tokens) != nil || tokens.AccessToken == "" {
		return "", fmt.Errorf("status %d: %s", resp.StatusCode, body)
	}
	return tokens.AccessToken, nil
}

// Token is like TryToken but fails the test on error.
func (c *MTLSClient) Token(t testing.TB) string {
	t.Helper()
	token, err := c.TryToken()
	if err != nil {
		t.Fatal(err)
	}
	return token
}
