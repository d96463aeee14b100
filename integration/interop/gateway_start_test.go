package interop

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/integration/shipped/manual"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/pemtest"
)

// The functions in this file start the manual's gateway examples. Their edits are pairs of
// old and new text, which [doctest.Replace] applies after the addresses have been filled in,
// so a test fails if an example no longer has the old text.

const (
	nginxExample   = "deploy/nginx/gateway.conf"
	caddyExample   = "docs/examples/gateways/Caddyfile"
	haproxyExample = "docs/examples/gateways/haproxy.cfg"

	// nginxLocation opens the location to which the manual adds lines.
	nginxLocation = "    location / {\n"

	haproxyDefaults = "defaults\n    mode http\n    timeout connect 5s\n    timeout client 50s\n    timeout server 50s\n"
	apacheModules   = "/usr/lib/apache2/modules/"

	// The examples expect Signet's certificate to have this name, and a CA in this file.
	exampleName   = "tokens.example.com"
	exampleCAFile = "/etc/signet-ca.pem"

	exampleAPI = "127.0.0.1:8081"

	// Most tests replace these listeners with plain ones, so that they can send raw requests.
	nginxListen = "listen 443 ssl;\n    ssl_certificate /etc/nginx/tls.pem;\n    ssl_certificate_key /etc/nginx/tls-key.pem;\n"
	haproxyBind = "bind :443 ssl crt /etc/haproxy/tls-and-key.pem ciphers ECDHE+AESGCM:ECDHE+CHACHA20"
)

// A gatewayStarter starts a gateway example with the given edits.
type gatewayStarter func(t *testing.T, addresses gatewayAddresses, edits ...string) *harness.Child

// withTLS returns addresses whose signets serve TLS, as the examples require. If they do not
// already, it puts a proxy with a certificate for name in front of each.
func (a gatewayAddresses) withTLS(t *testing.T, name string) gatewayAddresses {
	t.Helper()
	if a.caFile != "" {
		return a
	}

	ca := pemtest.NewCA(t)
	a.caFile = testutil.TempFile(t, "ca.pem", ca.PEM())
	for i, signet := range a.signets {
		a.signets[i] = harness.NewTLSProxy(t, signet, ca, name).Addr
	}
	return a
}

// editExample returns the file at path with the replicas' addresses and CA, and the edits.
func editExample(t *testing.T, path string, addresses gatewayAddresses, edits ...[]string) string {
	t.Helper()
	addresses = addresses.withTLS(t, exampleName)
	replicas := []string{
		"signet-0.example.com:8080", addresses.signets[0],
		"signet-1.example.com:8080", addresses.signets[1],
		exampleCAFile, addresses.caFile,
	}
	return doctest.Replace(t, path, doctest.Read(t, path).Text, append(replicas, slices.Concat(edits...)...)...)
}

// haproxyParameters returns the edits that append text to each route's /v1/verify URL.
func haproxyParameters(text string) (edits []string) {
	for _, r := range append([]exampleRoute{ordersWrites}, exampleRoutes...) {
		edits = append(edits, r.scopeParameter(), r.scopeParameter()+text)
	}
	return edits
}

func startNginx(t *testing.T, addresses gatewayAddresses, edits ...string) *harness.Child {
	t.Helper()
	return runNginx(t, editExample(t, nginxExample, addresses,
		[]string{nginxListen, "listen " + addresses.listen + ";\n", exampleAPI, addresses.api}, edits))
}

// runNginx starts nginx with the given lines in its http block.
func runNginx(t *testing.T, lines string) *harness.Child {
	t.Helper()
	nginx := harness.NeedProgram(t, "nginx-light", "nginx")
	dir := t.TempDir()
	// Run a single foreground process so that the test can stop it.
	config := "daemon off; master_process off; pid " + filepath.Join(dir, "pid") + "; error_log stderr info;\nevents {}\n" +
		"http {\naccess_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "scgi", "uwsgi"} {
		config += kind + "_temp_path " + filepath.Join(dir, kind) + ";\n"
	}
	config += lines + "}\n"
	return harness.StartChild(t, "nginx", nginx, "-e", "stderr", "-p", dir, "-c", testutil.WriteIn(t, dir, "nginx.conf", config))
}

func startNginxWithCache(t *testing.T, addresses gatewayAddresses, edits ...string) *harness.Child {
	t.Helper()
	const section, upstream, internal = "Caching responses in nginx", "upstream signet {\n", "        internal;\n"
	page := readPage(t, "integrate/gateways.md", "")
	return startNginx(t, addresses, append([]string{
		upstream, page.Code(t, section, 0, "/var/cache/nginx/signet", t.TempDir()) + upstream,
		internal, internal + page.Code(t, section, 1),
	}, edits...)...)
}

func startCaddy(t *testing.T, addresses gatewayAddresses, edits ...string) *harness.Child {
	t.Helper()
	caddy := harness.NeedProgram(t, "caddy", "caddy")
	site := editExample(t, caddyExample, addresses,
		[]string{"api.example.com {", "http://" + addresses.listen + " {", exampleAPI, addresses.api}, edits)
	dir := t.TempDir()
	file := testutil.WriteIn(t, dir, "Caddyfile", "{\n\tadmin off\n\tauto_https off\n\tdefault_bind 127.0.0.1\n}\n"+site)
	return harness.StartChild(t, "caddy", "env", "HOME="+dir, caddy, "run", "--adapter", "caddyfile", "--config", file)
}

func startHAProxy(t *testing.T, addresses gatewayAddresses, edits ...string) *harness.Child {
	t.Helper()
	return startHAProxyWithLua(t, addresses, nil, edits...)
}

// startHAProxyWithLua is like startHAProxy, but also applies luaEdits to haproxy.lua.
func startHAProxyWithLua(t *testing.T, addresses gatewayAddresses, luaEdits []string, edits ...string) *harness.Child {
	t.Helper()
	dir := t.TempDir()
	// Concurrent tests share the abstract socket namespace, so the name must be unique.
	socket := "abns@" + addresses.listen
	lua := readPage(t, "integrate/gateways.md", "").gatewayFile(t, "haproxy.lua", append([]string{"abns@signet", socket}, luaEdits...)...)
	testutil.WriteIn(t, dir, "haproxy.lua", lua)
	config := haproxyDefaults + editExample(t, haproxyExample, addresses,
		[]string{haproxyBind, "bind " + addresses.listen, "/etc/haproxy", dir, "abns@signet", socket}, edits) +
		"backend api\n    server api " + addresses.api + "\n"
	return runHAProxy(t, config)
}

func runHAProxy(t *testing.T, config string) *harness.Child {
	t.Helper()
	haproxy := harness.NeedProgram(t, "haproxy", "haproxy")
	return harness.StartChild(t, "haproxy", haproxy, "-f", testutil.TempFile(t, "haproxy.cfg", config))
}

// writeHAProxyKeys runs haproxy-keys.py, which writes the keys of p's issuer to dir.
func (p page) writeHAProxyKeys(t *testing.T, dir string) {
	t.Helper()
	script := p.gatewayFile(t, "haproxy-keys.py", "/etc/haproxy/signet", dir)
	if out, err := exec.CommandContext(t.Context(), manual.NeedPyJWT(t), "-c", script).CombinedOutput(); err != nil {
		t.Fatalf("haproxy-keys.py: %v\n%s", err, out)
	}
}

// startLocalHAProxy starts HAProxy with local JWT validation and the issuer's current keys.
func (p page) startLocalHAProxy(t *testing.T, addresses gatewayAddresses, edits ...string) *harness.Child {
	t.Helper()
	dir := t.TempDir()
	p.writeHAProxyKeys(t, dir)
	return p.startHAProxyWithKeys(t, addresses, dir, edits...)
}

func (p page) startHAProxyWithKeys(t *testing.T, addresses gatewayAddresses, dir string, edits ...string) *harness.Child {
	t.Helper()
	config := haproxyDefaults +
		p.gatewayFile(t, "haproxy-keys.cfg", append([]string{"/etc/haproxy/signet", dir, haproxyBind, "bind " + addresses.listen}, edits...)...) +
		"backend billing\n    server billing " + addresses.api + "\n"
	return runHAProxy(t, config)
}

// startLocalApache starts Apache with local JWT validation.
func (p page) startLocalApache(t *testing.T, addresses gatewayAddresses, edits ...string) *harness.Child {
	t.Helper()
	_, err := os.Stat(apacheModules + "mod_oauth2.so")
	harness.Need(t, err == nil, "Debian's libapache2-mod-oauth2")
	const settings = "SSLSessionCache shmcb:sessions\n" // Debian's default
	return p.runApache(t, addresses, []string{"socache_shmcb", "ssl", "oauth2"}, settings, "apache-keys.conf", edits)
}

// startApacheOpenIDC starts Apache with mod_auth_openidc. That module accepts only a single
// HTTPS address for Signet, so Apache connects through a load balancer.
func startApacheOpenIDC(t *testing.T, addresses gatewayAddresses, edits ...string) *harness.Child {
	t.Helper()
	_, err := os.Stat(apacheModules + "mod_auth_openidc.so")
	harness.Need(t, err == nil, "Debian's libapache2-mod-auth-openidc")
	if addresses.caFile == "" {
		balancer := newBalancer(t, addresses.signets)
		addresses.signets = [2]string{balancer, balancer}
	}
	addresses = addresses.withTLS(t, "localhost")

	page := readPage(t, "integrate/gateways.md", localhostURL(addresses.signets[0]))
	settings := "OIDCCABundlePath " + addresses.caFile + "\n"
	return page.runApache(t, addresses, []string{"authz_user", "auth_openidc"}, settings, "apache-introspection.conf",
		append([]string{"api-gateway", addresses.client.ID, "SECRET", addresses.client.Secret}, edits...))
}

// runApache starts Apache with the given modules and global settings, and with the named
// example in its only virtual host.
func (p page) runApache(t *testing.T, addresses gatewayAddresses, modules []string, settings, name string, edits []string) *harness.Child {
	t.Helper()
	dir := t.TempDir()
	testutil.WriteIn(t, dir, "apache.lua", p.gatewayFile(t, "apache.lua"))
	var config strings.Builder
	for _, module := range append([]string{"mpm_event", "authn_core", "authz_core", "proxy", "proxy_http", "lua", "env", "headers"}, modules...) {
		fmt.Fprintf(&config, "LoadModule %s_module %smod_%s.so\n", module, apacheModules, module)
	}
	fmt.Fprintf(&config, "ServerName localhost\nErrorLog /dev/stderr\nServerRoot %[1]s\nDefaultRuntimeDir %[1]s\nPidFile %[1]s/pid\n%[2]s", dir, settings)
	fmt.Fprintf(&config, "Listen %[1]s\n<VirtualHost %[1]s>\nProxyPreserveHost On\nProxyPass / http://%[2]s/ upgrade=websocket\n%[3]s</VirtualHost>\n",
		addresses.listen, addresses.api, p.gatewayFile(t, name, append([]string{"/etc/apache2", dir}, edits...)...))
	// -X runs a single foreground process so that the test can stop it.
	return harness.StartChild(t, "apache2", "/usr/sbin/apache2", "-X", "-f", testutil.WriteIn(t, dir, "apache2.conf", config.String()))
}

// localhostURL returns the HTTPS URL of a local address, for a client that expects the URL's host
// in the certificate.
func localhostURL(address string) string {
	return "https://" + strings.Replace(address, "127.0.0.1", "localhost", 1)
}

func newBalancer(t *testing.T, signets [2]string) (address string) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		for _, signet := range signets {
			request := r.Clone(r.Context())
			request.URL.Scheme, request.URL.Host, request.Body = "http", signet, io.NopCloser(bytes.NewReader(body))
			response, err := http.DefaultTransport.RoundTrip(request)
			if err != nil {
				continue
			}
			w.WriteHeader(response.StatusCode)
			_, _ = io.Copy(w, response.Body)
			_ = response.Body.Close()
			return
		}
		w.WriteHeader(http.StatusBadGateway)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}
