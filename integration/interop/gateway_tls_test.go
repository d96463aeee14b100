package interop

import (
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/integration/shipped/manual"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/pemtest"
)

// TestGatewaysUseTLSToSignet checks that each example accepts only a replica whose certificate
// has both the right CA and the right name.
func TestGatewaysUseTLSToSignet(t *testing.T) {
	t.Parallel()
	var listenTLS string // applies to the next replica
	stack := harness.New(t, &harness.Options{RetryOn503: true, EditConfig: func(config string) string {
		return strings.Replace(config, "listen: {", "listen: {"+listenTLS, 1)
	}})
	startReplica := func(ca *pemtest.Certificate, name string) (address string) {
		// By default, nginx accepts only one intermediate.
		certificate := ca.Intermediate(t, func(c *x509.Certificate) { c.Subject.CommonName = "policy CA" }).Intermediate(t).Issue(t, name, func(c *x509.Certificate) {
			c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
			if name == exampleName {
				c.DNSNames = append(c.DNSNames, "localhost") // for the examples that take a URL
			} else {
				// A gateway that is given no name expects that of its upstream, or its address.
				c.DNSNames, c.IPAddresses = append(c.DNSNames, "signet"), []net.IP{net.IPv4(127, 0, 0, 1)}
			}
		})
		listenTLS = fmt.Sprintf("tls: {cert: %q, key: %q}, ",
			testutil.TempFile(t, "tls.pem", certificate.PEM()), testutil.TempFile(t, "tls-key.pem", certificate.KeyPEM(t)))
		replica := stack.StartSignet(t)
		replica.WaitReady(t)
		return strings.TrimPrefix(replica.URL, "http://")
	}
	ca := pemtest.NewCA(t)
	replicas := []struct {
		name, address string
		accepted      bool
	}{
		{"the right certificate", startReplica(ca, exampleName), true},
		{"an untrusted certificate", startReplica(pemtest.NewCA(t), exampleName), false},
		{"a misnamed certificate", startReplica(ca, "other.example.com"), false},
	}

	caFile := testutil.TempFile(t, "ca.pem", ca.PEM())

	for _, g := range []struct {
		name         string
		start        gatewayStarter
		edits        []string
		outageStatus int
	}{
		{"nginx", startNginx, nil, 500},
		{"HAProxy", startHAProxy, nil, 503},
		{"Apache", startApacheOpenIDC, nil, 401},
		// Caddy would retry a rejected replica for 8 seconds.
		{"Caddy", startCaddy, []string{"lb_try_duration 8s", "", "fail_duration 3s", ""}, 502},
	} {
		for _, replica := range replicas {
			t.Run(g.name+" with "+replica.name, func(t *testing.T) {
				r := routesTest{stack: stack, api: newRecordingAPI(t)}
				address := r.start(t, func(t *testing.T, addresses gatewayAddresses, edits ...string) *harness.Child {
					t.Helper()
					addresses.signets, addresses.caFile = [2]string{replica.address, replica.address}, caFile
					return g.start(t, addresses, edits...)
				}, g.edits...)
				orders := exampleRoutes[0]
				if replica.accepted {
					r.check(t, address, routeCheck{orders.path, orders.scope, http.StatusAccepted}, routeCheck{orders.path, "", http.StatusUnauthorized})
				} else {
					r.check(t, address, routeCheck{orders.path, orders.scope, g.outageStatus})
				}
			})
		}
	}

	for _, replica := range replicas {
		t.Run("haproxy-keys.py with "+replica.name, func(t *testing.T) {
			page := readPage(t, "integrate/gateways.md", localhostURL(replica.address))
			script := page.gatewayFile(t, "haproxy-keys.py", "/etc/haproxy/signet", t.TempDir())

			out, err := exec.CommandContext(t.Context(), "env", "SSL_CERT_FILE="+caFile, manual.NeedPyJWT(t), "-c", script).CombinedOutput()

			if replica.accepted && err != nil {
				t.Errorf("got %v, want the keys\n%s", err, out)
			}
			if !replica.accepted && !strings.Contains(string(out), "CERTIFICATE_VERIFY_FAILED") {
				t.Errorf("got %v, want a rejected certificate\n%s", err, out)
			}
		})
	}
}

// mod_oauth2 trusts only the system's CAs, which a test cannot change. A second gateway, which
// verifies no certificate, therefore shows that the certificate causes the rejection.
func TestLocalApacheRejectsUntrustedJWKS(t *testing.T) {
	t.Parallel()
	issuer := newFakeIssuer(t)
	proxy := harness.NewTLSProxy(t, issuer.Listener.Addr().String(), pemtest.NewCA(t), "localhost")
	untrusted := []string{"jwks_uri " + issuer.URL, "jwks_uri " + localhostURL(proxy.Addr)}

	for _, c := range []struct {
		name  string
		edits []string
		want  int
	}{
		{"as shipped", nil, http.StatusUnauthorized},
		{"without verification", []string{"&expiry=5", "&expiry=5&jwks_uri.ssl_verify=false"}, http.StatusOK},
	} {
		t.Run(c.name, func(t *testing.T) {
			addresses := gatewayAddresses{listen: harness.FreeAddr(t), api: startAPI(t)}
			apache := readPage(t, "integrate/gateways.md", issuer.URL).startLocalApache(t, addresses, slices.Concat(untrusted, c.edits)...)
			waitForGateway(t, addresses.listen)

			if got := statusWithToken(t, addresses.listen, issuer.token(t)); got != c.want {
				t.Errorf("got status %d, want %d\n%s", got, c.want, apache.Log())
			}
		})
	}
}

// TestProxiesVerifySignet checks the files that forward token requests, and so client secrets.
func TestProxiesVerifySignet(t *testing.T) {
	t.Parallel()
	ca := pemtest.NewCA(t)
	caFile := testutil.TempFile(t, "ca.pem", ca.PEM())
	cert, key := pemtest.Pair(t, "localhost")
	serverFile := testutil.TempFile(t, "server.pem", cert+key)
	// Each function starts a proxy on listen, and returns the path that it sends to signet.
	proxies := map[string]func(t *testing.T, listen, signet string) (path string){
		"the load balancer": func(t *testing.T, listen, signet string) string {
			t.Helper()
			_, opsPort, _ := strings.Cut(startAPI(t), ":")
			file := doctest.Read(t, "deploy/haproxy/haproxy.cfg")
			runHAProxy(t, doctest.Replace(t, file.Name, file.Text,
				"bind :443", "bind "+listen+"\n    bind "+harness.FreeAddr(t), "/etc/haproxy/signet.pem", serverFile, exampleCAFile, caFile,
				"signet-0.example.com:8080", signet, "signet-1.example.com:8080", signet, "signet-2.example.com:8080", signet,
				"port 9090", "port "+opsPort))
			return "/oauth2/token"
		},
		"haproxy-migration.cfg": func(t *testing.T, listen, signet string) string {
			t.Helper()
			runHAProxy(t, haproxyDefaults+readPage(t, "integrate/migration.md", "").gatewayFile(t, "haproxy-migration.cfg",
				append(migrationUpstreams(t, startAPI(t), signet, caFile), migrationBind, listen)...))
			return realmPath + certsPath
		},
		"nginx-mirror.conf": func(t *testing.T, listen, signet string) string {
			t.Helper()
			startMirror(t, listen, migrationUpstreams(t, startAPI(t), signet, caFile))
			return realmPath + tokenPath
		},
	}

	for name, start := range proxies {
		for _, c := range []struct {
			name, san string
			ca        *pemtest.Certificate
			want      int // requests that reach Signet
		}{
			{"the right certificate", exampleName, ca, 1},
			{"an untrusted certificate", exampleName, pemtest.NewCA(t), 0},
			{"a misnamed certificate", "other.example.com", ca, 0},
		} {
			t.Run(name+" with "+c.name, func(t *testing.T) {
				signet, listen := newRecordingAPI(t), harness.FreeAddr(t)
				path := start(t, listen, harness.NewTLSProxy(t, signet.Listener.Addr().String(), c.ca, c.san).Addr)

				// nginx responds before its mirrored request ends, but closes the connection only afterward.
				var conn net.Conn
				harness.Eventually(t, time.Minute, "the proxy listens", func() bool {
					conn, _ = (&net.Dialer{}).DialContext(t.Context(), "tcp", listen)
					return conn != nil
				})
				defer func() { _ = conn.Close() }()
				if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", path, listen); err != nil {
					t.Fatal(err)
				}
				response, err := io.ReadAll(conn)
				if err != nil {
					t.Fatal(err)
				}

				if got := len(signet.takeRequests()); got != c.want {
					t.Errorf("Signet received %d requests, want %d; the response was\n%s", got, c.want, response)
				}
			})
		}
	}
}
