package integration_test

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"signet/httpapi"
	"signet/integration"
	"signet/testutil"
	"signet/testutil/pemtest"
)

// An mtlsStack is a test stack whose replica has a mutual TLS listener. The stack has three
// clients: "orders", "billing" and "retired". Only "billing" receives certificate-bound
// tokens. Each client authenticates with a certificate that the test CA issued for the
// client's SPIFFE ID.
type mtlsStack struct {
	*integration.Stack

	ca         *pemtest.Certificate
	address    string // address of the mutual TLS listener
	serverCert string // path to the server certificate
}

func spiffeID(client string) string { return "spiffe://example.com/shop/" + client }

func newMTLSStack(t *testing.T) *mtlsStack {
	t.Helper()
	cert, key := pemtest.Pair(t, "localhost")
	s := &mtlsStack{ca: pemtest.NewCA(t), address: integration.FreeAddr(t), serverCert: testutil.TempFile(t, "tls.pem", cert)}
	caFile := testutil.TempFile(t, "ca.pem", s.ca.PEM())
	var entries strings.Builder
	for _, id := range []string{"orders", "billing", "retired"} {
		fmt.Fprintf(&entries, "  - {id: %s, certificates: [{ca_cert: %q, uri: %q}], certificate_bound: %t, grants: [client_credentials], audiences: [https://api.example.com]}\n",
			id, caFile, spiffeID(id), id == "billing")
	}
	listen := fmt.Sprintf("listen: {mtls: {address: %q, url: %q, cert: %q, key: %q}, ", s.address, "https://"+s.address, s.serverCert, testutil.TempFile(t, "tls-key.pem", key))
	s.Stack = integration.New(t, &integration.Options{
		Clients:    entries.String(),
		EditConfig: func(config string) string { return strings.Replace(config, "listen: {", listen, 1) },
	})
	return s
}

// An mtlsClient is an x/oauth2 client with a renewable certificate. It reuses connections.
type mtlsClient struct {
	certificate atomic.Pointer[tls.Certificate]
	handshakes  atomic.Int64
	config      clientcredentials.Config
	transport   *http.Transport
}

func (s *mtlsStack) newClient(t *testing.T, id string, certificate *pemtest.Certificate, http2 bool) *mtlsClient {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(testutil.ReadFile(t, s.serverCert))
	c := &mtlsClient{config: clientcredentials.Config{
		ClientID: id, TokenURL: "https://" + s.address + "/oauth2/token", AuthStyle: oauth2.AuthStyleInParams, // an explicit style stops x/oauth2 from retrying
	}}
	c.certificate.Store(certificate.TLS())
	c.transport = &http.Transport{ForceAttemptHTTP2: http2, TLSClientConfig: &tls.Config{
		RootCAs: roots, MinVersion: tls.VersionTLS12, ClientSessionCache: tls.NewLRUClientSessionCache(1),
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			c.handshakes.Add(1)
			return c.certificate.Load(), nil
		},
	}}
	t.Cleanup(c.transport.CloseIdleConnections)
	return c
}

func (c *mtlsClient) token(ctx context.Context) (*oauth2.Token, error) {
	return c.config.Token(context.WithValue(ctx, oauth2.HTTPClient, &http.Client{Transport: c.transport, Timeout: 15 * time.Second}))
}

func (c *mtlsClient) mustToken(t *testing.T) string {
	t.Helper()
	token, err := c.token(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return token.AccessToken
}

func wantInvalidClient(t *testing.T, err error, description string) {
	t.Helper()
	retrieveErr, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok || retrieveErr.ErrorCode != "invalid_client" || !strings.Contains(retrieveErr.ErrorDescription, description) {
		t.Fatalf("got %v, want invalid_client with %q", err, description)
	}
}

func TestMutualTLS(t *testing.T) {
	t.Parallel()
	s := newMTLSStack(t)
	for name, test := range map[string]func(*testing.T){
		"curl":         s.testCurl,
		"x/oauth2":     s.testOAuth2,
		"untrusted CA": s.testUntrustedCA,
		"certificate expires on an open connection": s.testExpiredOnOpenConnection,
		"removed rule":          s.testRemovedRule,
		"renewal with HTTP 1.1": func(t *testing.T) { s.testRenewal(t, false) },
		"renewal with HTTP 2":   func(t *testing.T) { s.testRenewal(t, true) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

// testCurl uses curl to obtain a certificate-bound token from the endpoint in the discovery
// document. It then checks the token against /v1/verify and the issuance records.
func (s *mtlsStack) testCurl(t *testing.T) {
	integration.NeedProgram(t, "curl", "curl")
	signet := s.Signet(0)
	aliases, _ := signet.Get(t, "/.well-known/oauth-authorization-server").JSON["mtls_endpoint_aliases"].(map[string]any)
	endpoint, _ := aliases["token_endpoint"].(string)
	certificate := s.ca.Intermediate(t).Issue(t, spiffeID("billing"))
	output, err := exec.CommandContext(t.Context(), "curl", "-sS", "--cacert", s.serverCert,
		"--cert", testutil.TempFile(t, "cert.pem", certificate.PEM()), "--key", testutil.TempFile(t, "key.pem", certificate.KeyPEM(t)),
		"-d", "grant_type=client_credentials", "-d", "client_id=billing", endpoint).CombinedOutput()
	var token oauth2.Token
	if err != nil || json.Unmarshal(output, &token) != nil || token.TokenType != "Bearer" {
		t.Fatalf("curl: %v: %s", err, output)
	}

	for presented, want := range map[*pemtest.Certificate]int{certificate: http.StatusNoContent, s.ca.Issue(t, spiffeID("billing")): http.StatusUnauthorized} {
		query := url.Values{"audience": {"https://api.example.com"}, "certificate": {"header"}, "bound": {"true"}}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, signet.URL+"/v1/verify?"+query.Encode(), http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		token.SetAuthHeader(r)
		r.Header.Set("Client-Cert", ":"+base64.StdEncoding.EncodeToString(presented.Chain[0].Raw)+":")
		response, err := signet.Send(r)
		if err != nil {
			t.Fatal(err)
		}
		response.Want(t, want)
	}

	sum := sha256.Sum256(certificate.Chain[0].Raw)
	digest := `"digest":"` + base64.RawURLEncoding.EncodeToString(sum[:]) + `"`
	for record := range strings.Lines(string(testutil.ReadFile(t, s.Records(0)))) {
		if strings.Contains(record, digest) && strings.Contains(record, `"auth":"tls_client_auth","auth_subject":"`+spiffeID("billing")+`"`) {
			return
		}
	}
	t.Error("no issuance record has the certificate's SAN and thumbprint")
}

func (s *mtlsStack) testOAuth2(t *testing.T) {
	for _, style := range []oauth2.AuthStyle{oauth2.AuthStyleAutoDetect, oauth2.AuthStyleInHeader, oauth2.AuthStyleInParams} {
		c := s.newClient(t, "orders", s.ca.Issue(t, spiffeID("orders")), true)
		c.config.AuthStyle = style
		for range 2 {
			if !s.Signet(0).Active(t, s.Demo, c.mustToken(t)) {
				t.Errorf("style %d: token is not active", style)
			}
		}
		if n := c.handshakes.Load(); n != 1 {
			t.Errorf("style %d: got %d handshakes, want 1", style, n)
		}
	}
}

// testUntrustedCA presents a certificate from an untrusted CA. After the rejection, the
// client switches to a trusted certificate, and its next request must succeed.
func (s *mtlsStack) testUntrustedCA(t *testing.T) {
	c := s.newClient(t, "orders", pemtest.NewCA(t).Issue(t, spiffeID("orders")), false)
	_, err := c.token(t.Context())
	wantInvalidClient(t, err, "matches none of the client's rules")
	c.certificate.Store(s.ca.Issue(t, spiffeID("orders")).TLS())
	c.mustToken(t)
}

// testExpiredOnOpenConnection lets the certificate expire on an open connection. The test
// sends no request before the expiry, because Signet closes the connection after responding
// if the certificate is about to expire.
func (s *mtlsStack) testExpiredOnOpenConnection(t *testing.T) {
	certificate := s.ca.Issue(t, spiffeID("orders"), pemtest.ExpiresIn(2*time.Second))
	c := s.newClient(t, "orders", certificate, false)
	conn, err := (&tls.Dialer{Config: c.transport.TLSClientConfig}).DialContext(t.Context(), "tcp", s.address)
	if err != nil {
		t.Fatal(err)
	}
	c.transport.DialTLSContext = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	waitForExpiry(t, certificate)
	_, err = c.token(t.Context())
	wantInvalidClient(t, err, "the certificate expired")
}

func (s *mtlsStack) testRemovedRule(t *testing.T) {
	c := s.newClient(t, "retired", s.ca.Issue(t, spiffeID("retired")), true)
	c.mustToken(t)
	path := filepath.Join(filepath.Dir(s.Config(0)), "clients.yaml")
	testutil.WriteFile(t, path, strings.Replace(string(testutil.ReadFile(t, path)), spiffeID("retired"), spiffeID("successor"), 1))
	var err error
	integration.Eventually(t, 20*time.Second, "the certificate is rejected", func() bool {
		_, err = c.token(t.Context())
		// A request that is in flight during the reload may fail with a temporary error.
		return err != nil && !strings.Contains(err.Error(), "temporarily_unavailable")
	})
	wantInvalidClient(t, err, "matches none of the client's rules")
	if n := c.handshakes.Load(); n != 1 {
		t.Errorf("got %d handshakes, want 1: the existing connection should carry the rejection", n)
	}
}

// testRenewal renews the certificates of a busy client and an idle client, both of which
// keep their connections open. No request should fail, either before or after the old
// certificate expires.
func (s *mtlsStack) testRenewal(t *testing.T, http2 bool) {
	old := s.ca.Issue(t, spiffeID("billing"), pemtest.ExpiresIn(httpapi.ReconnectMargin+3*time.Second))
	busy, idle := s.newClient(t, "billing", old, http2), s.newClient(t, "billing", old, http2)
	for _, c := range []*mtlsClient{busy, idle} {
		c.mustToken(t)
		c.certificate.Store(s.ca.Issue(t, spiffeID("billing")).TLS())
	}
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for now := range time.Tick(100 * time.Millisecond) {
				if _, err := busy.token(t.Context()); err != nil {
					t.Errorf("request failed %s before the old certificate's expiry: %v", old.Chain[0].NotAfter.Sub(now), err)
					return
				}
				if now.Sub(old.Chain[0].NotAfter) > time.Second {
					return
				}
			}
		})
	}
	wg.Wait()
	idle.mustToken(t)
}

func waitForExpiry(t *testing.T, c *pemtest.Certificate) {
	t.Helper()
	integration.Eventually(t, time.Minute, "the certificate expires", func() bool { return time.Now().After(c.Chain[0].NotAfter) })
}
