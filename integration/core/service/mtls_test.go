package service_test

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/httpapi"
	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/pemtest"
)

// mtlsStack has the subtests of TestMutualTLS as its methods.
type mtlsStack struct{ *harness.MTLSStack }

func wantInvalidClient(t *testing.T, err error, description string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), `"error":"invalid_client"`) || !strings.Contains(err.Error(), description) {
		t.Fatalf("got %v, want invalid_client with %q", err, description)
	}
}

func TestMutualTLS(t *testing.T) {
	t.Parallel()
	s := &mtlsStack{harness.NewMTLSStack(t)}
	for name, test := range map[string]func(*testing.T){
		"curl":         s.testCurl,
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
	harness.NeedProgram(t, "curl", "curl")
	signet := s.Signet(0)
	aliases, _ := signet.Get(t, "/.well-known/oauth-authorization-server").JSON["mtls_endpoint_aliases"].(map[string]any)
	endpoint, _ := aliases["token_endpoint"].(string)
	certificate := s.CA.Intermediate(t).Issue(t, harness.SPIFFEID("billing"))
	output, err := exec.CommandContext(t.Context(), "curl", "-sS", "--cacert", s.ServerCert,
		"--cert", testutil.TempFile(t, "cert.pem", certificate.PEM()), "--key", testutil.TempFile(t, "key.pem", certificate.KeyPEM(t)),
		"-d", "grant_type=client_credentials", "-d", "client_id=billing", endpoint).CombinedOutput()
	if err != nil {
		t.Fatalf("curl: %v: %s", err, output)
	}
	var token map[string]any
	if err := json.Unmarshal(output, &token); err != nil {
		t.Fatalf("parsing the response: %v: %s", err, output)
	}
	if token["token_type"] != "Bearer" {
		t.Fatalf("token_type = %v, want Bearer: %s", token["token_type"], output)
	}

	for presented, want := range map[*pemtest.Certificate]int{certificate: http.StatusNoContent, s.CA.Issue(t, harness.SPIFFEID("billing")): http.StatusUnauthorized} {
		query := url.Values{"audience": {"https://api.example.com"}, "certificate": {"header"}, "bound": {"true"}}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, signet.URL+"/v1/verify?"+query.Encode(), http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", fmt.Sprint("Bearer ", token["access_token"]))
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
		if strings.Contains(record, digest) && strings.Contains(record, `"auth":"tls_client_auth","auth_subject":"`+harness.SPIFFEID("billing")+`"`) {
			return
		}
	}
	t.Error("no issuance record has the certificate's SAN and thumbprint")
}

// testUntrustedCA presents a certificate from an untrusted CA. After the rejection, the
// client switches to a trusted certificate, and its next request must succeed.
func (s *mtlsStack) testUntrustedCA(t *testing.T) {
	c := s.NewClient(t, "orders", pemtest.NewCA(t).Issue(t, harness.SPIFFEID("orders")), false)
	_, err := c.TryToken()
	wantInvalidClient(t, err, "matches none of the client's rules")
	c.Certificate.Store(s.CA.Issue(t, harness.SPIFFEID("orders")).TLS())
	c.Token(t)
}

// testExpiredOnOpenConnection lets the certificate expire on an open connection. The test
// sends no request before the expiry, because Signet closes the connection after responding
// if the certificate is about to expire.
func (s *mtlsStack) testExpiredOnOpenConnection(t *testing.T) {
	certificate := s.CA.Issue(t, harness.SPIFFEID("orders"), pemtest.ExpiresIn(2*time.Second))
	c := s.NewClient(t, "orders", certificate, false)
	conn, err := (&tls.Dialer{Config: c.Transport.TLSClientConfig}).DialContext(t.Context(), "tcp", s.Address)
	if err != nil {
		t.Fatal(err)
	}
	c.Transport.DialTLSContext = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	waitForExpiry(t, certificate)
	_, err = c.TryToken()
	wantInvalidClient(t, err, "the certificate expired")
}

func (s *mtlsStack) testRemovedRule(t *testing.T) {
	c := s.NewClient(t, "retired", s.CA.Issue(t, harness.SPIFFEID("retired")), true)
	c.Token(t)
	path := filepath.Join(filepath.Dir(s.Config(0)), "clients.yaml")
	testutil.WriteFile(t, path, strings.Replace(string(testutil.ReadFile(t, path)), harness.SPIFFEID("retired"), harness.SPIFFEID("successor"), 1))
	var err error
	harness.Eventually(t, 20*time.Second, "the certificate is rejected", func() bool {
		_, err = c.TryToken()
		// A request that is in flight during the reload may fail with a temporary error.
		return err != nil && !strings.Contains(err.Error(), "temporarily_unavailable")
	})
	wantInvalidClient(t, err, "matches none of the client's rules")
	if n := c.Handshakes.Load(); n != 1 {
		t.Errorf("got %d handshakes, want 1: the existing connection should carry the rejection", n)
	}
}

// testRenewal renews the certificates of a busy client and an idle client, both of which
// keep their connections open. No request should fail, either before or after the old
// certificate expires.
func (s *mtlsStack) testRenewal(t *testing.T, http2 bool) {
	old := s.CA.Issue(t, harness.SPIFFEID("billing"), pemtest.ExpiresIn(httpapi.ReconnectMargin+3*time.Second))
	busy, idle := s.NewClient(t, "billing", old, http2), s.NewClient(t, "billing", old, http2)
	for _, c := range []*harness.MTLSClient{busy, idle} {
		c.Token(t)
		c.Certificate.Store(s.CA.Issue(t, harness.SPIFFEID("billing")).TLS())
	}
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for now := range time.Tick(100 * time.Millisecond) {
				if _, err := busy.TryToken(); err != nil {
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
	idle.Token(t)
}

func waitForExpiry(t *testing.T, c *pemtest.Certificate) {
	t.Helper()
	harness.Eventually(t, time.Minute, "the certificate expires", func() bool { return time.Now().After(c.Chain[0].NotAfter) })
}
