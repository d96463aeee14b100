package interop

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/integration/manual"
	"signet/testutil"
	"signet/testutil/pemtest"
)

// bindingSection is the heading of the section in docs/recipes/gateways.md that gives each
// gateway's TLS settings.
const bindingSection = "Certificate-bound tokens"

// Positions of the code blocks in bindingSection.
const (
	nginxTLSBlock = iota
	haproxyTLSBlock
	apacheTLSBlock
)

// A tlsGateway holds what a gateway needs to terminate mutual TLS in front of an API.
type tlsGateway struct {
	gatewayAddresses

	page page
	dir  string // holds the PEM files that bindingSection names
}

// bindingQueryEdit is an old/new string pair that replaces the examples' scope check with a
// certificate check. The clients of an MTLSStack lack the scope that the examples require.
var bindingQueryEdit = []string{"&scope=orders%3Aread", "&certificate=header"}

// TestGatewaysCheckCertificateBinding configures each gateway as described in
// bindingSection. A certificate-bound token must reach the API only if the client presents
// the matching certificate.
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
				status, _ := g.send(t, clientTLS(roots, nil), unboundToken, "")
				return status == http.StatusAccepted
			})
			api.takeRequests()
			for _, r := range requests {
				if name == "Apache" && (r.certificate == serverCert || r.certificate == expiredCert) {
					r.want = 0 // the handshake fails, as the manual says
				}
				config := clientTLS(roots, r.certificate)
				for _, session := range []string{"first", "resumable"} {
					status, err := g.send(t, config, r.token, r.forgedHeader)
					received := api.takeRequests()
					reached := len(received) > 0
					if reached && received[0].Get("Client-Cert")+received[0].Get("Client_Cert") != "" {
						t.Errorf("%s: the API received an unverified certificate: %v", r.name, received[0])
					}
					if status != r.want || reached != (r.want == http.StatusAccepted) {
						t.Errorf("%s, %s connection: got %d (%v), want %d; reached the API: %t\n%s", r.name, session, status, err, r.want, reached, gateway.Log())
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
	program := readPage(t, "verifying.md", s.Signet(0).URL).Code(t, "Python", 0, billingAudience, "https://api.example.com") + `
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
	g := &tlsGateway{page: readPage(t, "recipes/gateways.md", s.Signet(0).URL), dir: t.TempDir()}
	g.gatewayAddresses = gatewayAddresses{
		readers: harness.FreeAddr(t), writers: harness.FreeAddr(t),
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

// send presents token on a new connection and returns the status code. If forgedHeader is
// not empty, it is sent in the client certificate headers.
func (g *tlsGateway) send(t *testing.T, config *tls.Config, token, forgedHeader string) (int, error) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+g.readers+"/orders/7", http.NoBody)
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
	return g.runNginx(t, "", "")
}

func (g *tlsGateway) startNginxWithCache(t *testing.T) *harness.Child {
	t.Helper()
	return g.runNginx(t, g.page.Code(t, gatewaySection, 0, "/var/cache/nginx/signet", t.TempDir()), g.page.Code(t, gatewaySection, 1))
}

func (g *tlsGateway) runNginx(t *testing.T, cachePath, cacheSettings string) *harness.Child {
	t.Helper()
	addresses := g.gatewayAddresses
	addresses.readers += " ssl"
	settings := g.page.Code(t, bindingSection, nginxTLSBlock, "listen 443 ssl;", "", "/etc/nginx", g.dir)
	const location = "    location / {\n"
	return runNginx(t, addresses, cachePath, cacheSettings, append([]string{location, settings + location}, bindingQueryEdit...)...)
}

func (g *tlsGateway) haproxyBind(t *testing.T) string {
	t.Helper()
	return strings.TrimSpace(g.page.Code(t, bindingSection, haproxyTLSBlock, ":443", g.readers, "/etc/haproxy", g.dir))
}

func (g *tlsGateway) startHAProxy(t *testing.T) *harness.Child {
	t.Helper()
	return runHAProxy(t, g.gatewayAddresses, append([]string{"bind " + g.readers, g.haproxyBind(t)}, bindingQueryEdit...)...)
}

func (g *tlsGateway) startLocalHAProxy(t *testing.T) *harness.Child {
	t.Helper()
	haproxy := harness.NeedProgram(t, "haproxy", "haproxy")
	script := g.page.gatewayFile(t, "haproxy-keys.py", "/etc/haproxy/signet", g.dir)
	if out, err := exec.CommandContext(t.Context(), manual.NeedPyJWT(t), "-c", script).CombinedOutput(); err != nil {
		t.Fatalf("writing the public keys: %v\n%s", err, out)
	}
	config := "defaults\n    mode http\n    timeout connect 5s\n    timeout client 50s\n    timeout server 50s\n" +
		g.page.gatewayFile(t, "haproxy-keys.cfg", "/etc/haproxy/signet", g.dir, "bind :8080", g.haproxyBind(t), billingAudience, "https://api.example.com") +
		"backend billing\n    server api " + g.api + "\n"
	return harness.StartChild(t, "haproxy", haproxy, "-f", testutil.WriteIn(t, g.dir, "haproxy.cfg", config))
}

func (g *tlsGateway) startApache(t *testing.T) *harness.Child {
	t.Helper()
	const modules = "/usr/lib/apache2/modules/"
	_, err := os.Stat(modules + "mod_oauth2.so")
	harness.Need(t, err == nil, "Debian's libapache2-mod-oauth2")
	var config strings.Builder
	for _, module := range []string{"mpm_event", "authn_core", "authz_core", "proxy", "proxy_http", "lua", "env", "headers", "socache_shmcb", "ssl", "oauth2"} {
		fmt.Fprintf(&config, "LoadModule %s_module %smod_%s.so\n", module, modules, module)
	}
	fmt.Fprintf(&config, "ServerName localhost\nErrorLog /dev/stderr\nServerRoot %[1]s\nDefaultRuntimeDir %[1]s\nPidFile %[1]s/pid\n", g.dir)
	config.WriteString("SSLSessionCache shmcb:sessions\n") // Debian's default
	testutil.WriteIn(t, g.dir, "apache.lua", g.page.gatewayFile(t, "apache.lua"))
	fmt.Fprintf(&config, "Listen %[1]s\n<VirtualHost %[1]s>\nProxyPass / http://%[2]s/\n%[3]s%[4]s</VirtualHost>\n", g.readers, g.api,
		g.page.Code(t, bindingSection, apacheTLSBlock, "/etc/apache2", g.dir),
		g.page.gatewayFile(t, "apache-keys.conf", "/etc/apache2", g.dir, billingAudience, "https://api.example.com"))
	return harness.StartChild(t, "apache2", "/usr/sbin/apache2", "-X", "-f", testutil.WriteIn(t, g.dir, "apache2.conf", config.String()))
}
