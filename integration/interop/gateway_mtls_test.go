package interop

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"net/http"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/integration/shipped/manual"
	"signet/testutil"
	"signet/testutil/pemtest"
)

// A tlsGateway holds what a gateway needs to terminate mutual TLS in front of an API.
type tlsGateway struct {
	gatewayAddresses

	page page
	dir  string // holds the PEM files that the examples name
}

// certificateParameter replaces the examples' scope parameter, because the clients of an
// MTLSStack have no scopes.
const certificateParameter = "&certificate=header"

// TestGatewaysCheckCertificateBinding configures each gateway as described in
// docs/integrate/gateways.md. A certificate-bound token must reach the API only if the client
// presents the matching certificate, on every route, and weak cipher suites must be rejected.
func TestGatewaysCheckCertificateBinding(t *testing.T) {
	t.Parallel()
	s := harness.NewMTLSStack(t)
	boundCert, otherCert := s.CA.Intermediate(t).Issue(t, harness.SPIFFEID("billing")), s.CA.Issue(t, harness.SPIFFEID("billing"))
	boundToken := s.NewClient(t, "billing", boundCert, false).Token(t)
	unboundToken := s.NewClient(t, "orders", s.CA.Issue(t, harness.SPIFFEID("orders")), false).Token(t)
	foreignCA := pemtest.NewCA(t)
	serverOnly := func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }
	serverCert := foreignCA.Intermediate(t).Issue(t, "a.example.com", serverOnly)
	expiredCert := s.CA.Issue(t, "a.example.com", pemtest.ExpiresIn(-time.Minute))
	foreignCert := foreignCA.Issue(t, harness.SPIFFEID("billing"))
	leaf := &pemtest.Certificate{Chain: boundCert.Chain[:1]}
	rfc9440 := ":" + base64.StdEncoding.EncodeToString(boundCert.Chain[0].Raw) + ":"
	escapedPEM := url.PathEscape(leaf.PEM())

	// The first request warms the gateway's cache, if it has one, so that an incorrect
	// cache hit would make a later case fail.
	requests := []struct {
		name, token  string
		certificate  *pemtest.Certificate
		forgedHeader string // value of the certificate headers
		want         int
	}{
		{"bound certificate", boundToken, boundCert, "", http.StatusAccepted},
		{"another certificate", boundToken, otherCert, "", http.StatusUnauthorized},
		{"no certificate", boundToken, nil, "", http.StatusUnauthorized},
		{"forged RFC 9440 header", boundToken, nil, rfc9440, http.StatusUnauthorized},
		{"forged PEM header", boundToken, nil, escapedPEM, http.StatusUnauthorized},
		{"another certificate and a forged header", boundToken, otherCert, rfc9440, http.StatusUnauthorized},
		{"bound certificate and a stray header", boundToken, boundCert, ":AAAA:", http.StatusAccepted},
		{"unbound token", unboundToken, nil, "", http.StatusAccepted},
		{"unbound token with a certificate", unboundToken, otherCert, "", http.StatusAccepted},
		{"certificate of another CA", boundToken, foreignCert, rfc9440, http.StatusUnauthorized},
		{"unbound token with another CA", unboundToken, foreignCert, "", http.StatusAccepted},
		{"unbound token with a server certificate", unboundToken, serverCert, "", http.StatusAccepted},
		{"unbound token with an expired certificate", unboundToken, expiredCert, "", http.StatusAccepted},
	}
	for name, start := range map[string]func(*tlsGateway, *testing.T) *harness.Child{
		"nginx":                         (*tlsGateway).startNginx,
		"nginx with cache":              (*tlsGateway).startNginxWithCache,
		"HAProxy":                       (*tlsGateway).startHAProxy,
		"HAProxy with local validation": (*tlsGateway).startLocalHAProxy,
		"Apache":                        (*tlsGateway).startApache,
	} {
		t.Run(name, func(t *testing.T) {
			// Not parallel, because the tokens could expire while the subtest waits for its turn.
			api := newRecordingAPI(t)
			g, roots := newTLSGateway(t, s, api)
			gateway := start(g, t)
			harness.Eventually(t, 30*time.Second, "the gateway accepts an unbound token", func() bool {
				status, _ := g.send(t, clientTLS(roots, nil), "/orders", unboundToken, "")
				return status == http.StatusAccepted
			})
			g.checkCipherSuites(t, roots)
			api.takeRequests()
			for _, r := range requests {
				if name == "Apache" && (r.certificate == serverCert || r.certificate == expiredCert) {
					r.want = 0 // the handshake fails, as the manual says
				}
				config := clientTLS(roots, r.certificate)
				// Only the first connection has a full handshake. The others can resume its session.
				for i, route := range slices.Concat(exampleRoutes, exampleRoutes[:1]) {
					status, err := g.send(t, config, route.path, r.token, r.forgedHeader)
					received := api.takeRequests()
					reached := len(received) > 0
					if reached && received[0].Get("Client-Cert")+received[0].Get("Client_Cert") != "" {
						t.Errorf("%s: the API received an unverified certificate: %v", r.name, received[0])
					}
					if status != r.want || reached != (r.want == http.StatusAccepted) {
						t.Errorf("%s, connection %d to %s: got %d (%v), want %d; reached the API: %t\n%s", r.name, i, route.path, status, err, r.want, reached, gateway.Log())
					}
				}
			}
		})
	}
}

func TestPythonExampleChecksCertificateBinding(t *testing.T) {
	t.Parallel()
	python := manual.NeedPyJWT(t)
	s := harness.NewMTLSStack(t)
	bound, other := s.CA.Issue(t, harness.SPIFFEID("billing")), s.CA.Issue(t, harness.SPIFFEID("billing"))
	program := readPage(t, "integrate/verifying.md", s.Signet(0).URL).verifierFile(t, "verifier.py", billingAudience, "https://api.example.com") + `
import sys
for certificate in bytes.fromhex(sys.argv[2]), bytes.fromhex(sys.argv[3]), None:
    try:
        print(verify(sys.argv[1], certificate)["sub"])
    except jwt.InvalidTokenError:
        print("rejected")
`
	token := s.NewClient(t, "billing", bound, false).Token(t)
	out, err := exec.CommandContext(t.Context(), python, "-c", program, token, hex.EncodeToString(bound.Chain[0].Raw), hex.EncodeToString(other.Chain[0].Raw)).CombinedOutput()
	if want := "billing\nrejected\nrejected\n"; err != nil || string(out) != want {
		t.Errorf("got %q, %v; want %q", out, err, want)
	}
}

// newTLSGateway returns a gateway and the roots that verify its certificate.
func newTLSGateway(t *testing.T, s *harness.MTLSStack, api *recordingAPI) (*tlsGateway, *x509.CertPool) {
	t.Helper()
	signet := strings.TrimPrefix(s.Signet(0).URL, "http://")
	g := &tlsGateway{page: readPage(t, "integrate/gateways.md", s.Signet(0).URL), dir: t.TempDir()}
	g.gatewayAddresses = gatewayAddresses{
		listen:  harness.FreeAddr(t),
		signets: [2]string{signet, signet}, api: api.Listener.Addr().String(),
	}
	cert, key := pemtest.Pair(t, "localhost")
	for name, text := range map[string]string{"tls.pem": cert, "tls-key.pem": key, "tls-and-key.pem": cert + key, "clients-ca.pem": s.CA.PEM()} {
		testutil.WriteIn(t, g.dir, name, text)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(cert))
	return g, roots
}

// clientTLS returns a client configuration with session resumption enabled. The certificate
// may be nil.
func clientTLS(roots *x509.CertPool, certificate *pemtest.Certificate) *tls.Config {
	config := &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12, ClientSessionCache: tls.NewLRUClientSessionCache(1)}
	if certificate != nil {
		// With Certificates, crypto/tls would withhold a certificate whose CA the server does not list.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return certificate.TLS(), nil }
	}
	return config
}

// checkCipherSuites checks that the gateway accepts a TLS 1.2 client only if it offers
// forward secrecy and authenticated encryption.
func (g *tlsGateway) checkCipherSuites(t *testing.T, roots *x509.CertPool) {
	t.Helper()
	for want, suites := range map[bool][]uint16{
		true:  {tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256},
		false: {tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA, tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA, tls.TLS_RSA_WITH_AES_128_GCM_SHA256},
	} {
		config := clientTLS(roots, nil)
		config.MaxVersion, config.CipherSuites = tls.VersionTLS12, suites
		if _, err := g.send(t, config, "/orders", "x.y.z", ""); (err == nil) != want {
			t.Errorf("%s: got error %v, want accepted = %t", tls.CipherSuiteName(suites[0]), err, want)
		}
	}
}

// send presents token on a new connection and returns the status code. If forgedHeader is
// not empty, it is sent in the client certificate headers.
func (g *tlsGateway) send(t *testing.T, config *tls.Config, path, token, forgedHeader string) (int, error) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+g.listen+path, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	if forgedHeader != "" {
		for _, name := range []string{"Client-Cert", "Client_Cert", "SSL_CLIENT_CERT"} {
			r.Header.Set(name, forgedHeader)
		}
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}, Timeout: clientTimeout}
	response, err := client.Do(r)
	if err != nil {
		return 0, err
	}
	return response.StatusCode, response.Body.Close()
}

func (g *tlsGateway) startNginx(t *testing.T) *harness.Child {
	t.Helper()
	return startNginx(t, g.gatewayAddresses, g.nginxEdits(t)...)
}

func (g *tlsGateway) startNginxWithCache(t *testing.T) *harness.Child {
	t.Helper()
	return startNginxWithCache(t, g.gatewayAddresses, g.nginxEdits(t)...)
}

func (g *tlsGateway) nginxEdits(t *testing.T) []string {
	t.Helper()
	listen := strings.NewReplacer("443", g.listen, "/etc/nginx", g.dir).Replace(nginxListen)
	return []string{
		"listen " + g.listen + ";\n", listen + g.page.gatewayFile(t, "nginx-certificates.conf"),
		"&scope=$required_scope", certificateParameter,
	}
}

// haproxyBindEdit replaces the bind line of either HAProxy example.
func (g *tlsGateway) haproxyBindEdit(t *testing.T) []string {
	t.Helper()
	return []string{"bind " + g.listen + "\n", g.page.gatewayFile(t, "haproxy-certificates.cfg", ":443", g.listen, "/etc/haproxy", g.dir)}
}

func (g *tlsGateway) startHAProxy(t *testing.T) *harness.Child {
	t.Helper()
	edits := g.haproxyBindEdit(t)
	for _, r := range exampleRoutes {
		edits = append(edits, r.scopeParameter(), certificateParameter)
	}
	return startHAProxy(t, g.gatewayAddresses, edits...)
}

func (g *tlsGateway) startLocalHAProxy(t *testing.T) *harness.Child {
	t.Helper()
	return g.page.startLocalHAProxy(t, g.gatewayAddresses, append(g.haproxyBindEdit(t), billingAudience, ordersAudience)...)
}

func (g *tlsGateway) startApache(t *testing.T) *harness.Child {
	t.Helper()
	const location = `<Location "/">`
	settings := g.page.gatewayFile(t, "apache-certificates.conf", "/etc/apache2", g.dir)
	return g.page.startLocalApache(t, g.gatewayAddresses, location, settings+location, billingAudience, ordersAudience)
}
