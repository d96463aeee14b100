package vaultapi_test

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/pemtest"
	"signet/vaultkeys/vaultapi"
)

// The tests in this file start HTTP servers and talk to them over real network connections.

// withRootToken responds to a Conn's initial token lookups as if the token were a root token,
// and passes all other requests to next.
func withRootToken(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/v1/auth/") || r.URL.Path == "/v1/sys/wrapping/lookup" {
			_, _ = io.WriteString(w, `{"data":{"ttl":0,"expire_time":null}}`)
			return
		}
		next(w, r)
	}
}

// serveOK serves the response that conn.read expects.
func serveOK(w http.ResponseWriter, _ *http.Request) {
	_, _ = io.WriteString(w, `{"data":{"value":"x"}}`)
}

// serve starts a server that treats every token as a root token, and returns its address.
func serve(t *testing.T, handler http.HandlerFunc) (address string) {
	t.Helper()
	srv := httptest.NewServer(withRootToken(handler))
	t.Cleanup(srv.Close)
	return srv.URL
}

// dial returns a Conn that connects to address and uses the token hvs.root.
func dial(t *testing.T, address string, edit func(*vaultapi.Config)) conn {
	t.Helper()
	return connect(t, nil, vaultapi.Token(staticValue("hvs.root")), func(c *vaultapi.Config) {
		c.Address = address
		c.Timeout = time.Minute // the default is too short for a busy machine
		if edit != nil {
			edit(c)
		}
	})
}

// writePartialResponse sends the headers and part of the body.
func writePartialResponse(w http.ResponseWriter) {
	_, _ = io.WriteString(w, `{"data":{"val`)
	_ = http.NewResponseController(w).Flush()
}

// A request times out after Config.Timeout, even if part of the response has arrived, and
// is not retried.
func TestSlowVault(t *testing.T) {
	for name, startResponse := range map[string]func(http.ResponseWriter){
		"no response":      func(http.ResponseWriter) {},
		"partial response": writePartialResponse,
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int32
			address := serve(t, func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				startResponse(w)
				<-r.Context().Done()
			})
			c := dial(t, address, func(c *vaultapi.Config) { c.Timeout = time.Second })

			err := c.read(t)
			wantKinds(t, err, "unavailable")
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want context.DeadlineExceeded", err)
			}
			if n := requests.Load(); n != 1 {
				t.Errorf("got %d requests, want 1", n)
			}
			if n := testutil.MetricSum(t, c.reg, "signet_vault_requests_total", "other", "timeout"); n != 1 {
				t.Errorf("counted %v timeouts, want 1", n)
			}
		})
	}
}

func TestWriteToStorageOutlastsTheTimeout(t *testing.T) {
	const timeout = 500 * time.Millisecond
	address := serve(t, func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-time.After(2 * timeout):
			w.WriteHeader(http.StatusNoContent)
		case <-r.Context().Done():
		}
	})
	c := dial(t, address, func(c *vaultapi.Config) { c.Timeout = timeout })

	if _, err := c.Write(vaultapi.WithStorageTimeout(t.Context()), "kv/data/a", nil, nil); err != nil {
		t.Error(err)
	}
}

// readHookTransport is a RoundTripper that calls a hook after the first read of a response
// body.
type readHookTransport struct {
	http.RoundTripper
	path string // the hook runs only for requests to this path
	hook func()
}

func (f readHookTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := f.RoundTripper.RoundTrip(r)
	if err == nil && strings.HasSuffix(r.URL.Path, f.path) {
		resp.Body = &readHookBody{ReadCloser: resp.Body, hook: sync.OnceFunc(f.hook)}
	}
	return resp, err
}

type readHookBody struct {
	io.ReadCloser
	hook func()
}

func (b *readHookBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.hook()
	return n, err
}

// Canceling the context aborts a request, even if part of the response has arrived.
func TestCallerCancels(t *testing.T) {
	for name, partial := range map[string]bool{"no response": false, "partial response": true} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()

			address := serve(t, func(w http.ResponseWriter, r *http.Request) {
				if partial {
					writePartialResponse(w) // readHookTransport then cancels ctx
				} else {
					cancel()
				}
				<-r.Context().Done()
			})

			network := readHookTransport{RoundTripper: &http.Transport{}, path: allowedPath, hook: cancel}
			c := connect(t, network, vaultapi.Token(staticValue("hvs.root")), func(c *vaultapi.Config) {
				c.Address = address
				c.Timeout = time.Hour
			})

			_, err := c.Read(ctx, allowedPath, &struct{}{})
			wantKinds(t, err, "unavailable")
			if !errors.Is(err, context.Canceled) {
				t.Errorf("got %v, want context.Canceled", err)
			}
			if n := testutil.MetricSum(t, c.reg, "signet_vault_requests_total", "other", "canceled"); n != 1 {
				t.Errorf("counted %v canceled requests, want 1", n)
			}
		})
	}
}

// bodyCounter counts how many times each request body has been received.
type bodyCounter struct {
	mu     sync.Mutex
	counts map[string]int
}

// add reads r's body and returns it, along with the number of times it has been received.
func (b *bodyCounter) add(r *http.Request) (body string, count int) {
	text, _ := io.ReadAll(r.Body)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.counts == nil {
		b.counts = map[string]int{}
	}
	b.counts[string(text)]++
	return string(text), b.counts[string(text)]
}

// A signing request is not resent when its response is lost, because each signature in
// Vault's audit log needs its own issuance record. The test sends a successful request
// before each failing request, since net/http retries only on reused connections.
func TestSignRequestIsNotRetried(t *testing.T) {
	for name, fail := range map[string]http.HandlerFunc{
		"connection closed": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"partial response":  func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"data":{"val`) },
		"timeout":           func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"500":               func(w http.ResponseWriter, _ *http.Request) { http.Error(w, `{"errors":["internal error"]}`, 500) },
		"502":               func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "bad gateway", http.StatusBadGateway) },
		"503, Retry-After":  func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Retry-After", "0"); w.WriteHeader(503) },
		"429, Retry-After":  func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Retry-After", "0"); w.WriteHeader(429) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var received bodyCounter
			address := serve(t, func(w http.ResponseWriter, r *http.Request) {
				body, _ := received.add(r)
				if strings.Contains(body, "lost") {
					fail(w, r)
				} else {
					serveOK(w, r)
				}
			})

			c := dial(t, address, func(c *vaultapi.Config) {
				if name == "timeout" {
					c.Timeout = 500 * time.Millisecond
				}
			})
			const rounds = 10

			for i := range rounds {
				if _, err := c.Write(t.Context(), "transit/sign/es", fmt.Sprint("signed ", i), nil); err != nil {
					t.Error(err)
				}
				_, err := c.Write(vaultapi.WithCallerRetries(t.Context()), "transit/sign/es", fmt.Sprint("lost ", i), &struct{}{})
				if !errors.Is(err, vaultapi.ErrUnavailable) {
					t.Errorf("lost response: got %v, want ErrUnavailable", err)
				}
			}

			received.mu.Lock()
			defer received.mu.Unlock()
			if n := len(received.counts); n != 2*rounds {
				t.Errorf("got %d distinct requests, want %d", n, 2*rounds)
			}
			for body, n := range received.counts {
				if n != 1 {
					t.Errorf("%s reached Vault %d times", body, n)
				}
			}
		})
	}
}

// A signing request is retried after a 412, which a lagging node returns before it signs or
// logs anything.
func TestLaggingNodeSignsOnce(t *testing.T) {
	var received bodyCounter
	var signatures atomic.Int32
	c := dial(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		if _, n := received.add(r); n == 1 {
			http.Error(w, `{"errors":["required index state not present"]}`, http.StatusPreconditionFailed)
			return
		}
		signatures.Add(1)
		serveOK(w, r)
	}), nil)
	const requests = 10
	for i := range requests {
		if _, err := c.Write(vaultapi.WithCallerRetries(t.Context()), "transit/sign/es", i, &struct{}{}); err != nil {
			t.Error(err)
		}
	}
	if n := signatures.Load(); n != requests {
		t.Errorf("got %d signatures, want %d", n, requests)
	}
}

// A Conn follows at most one redirect from a standby node per request, and only to the same
// path. It never sends the token anywhere else.
func TestRedirect(t *testing.T) {
	const noRequest = "nothing"
	var received atomic.Value // last request that reached the active node
	active := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		received.Store(fmt.Sprintf("%s %s %s with %s", r.Method, r.URL.RequestURI(), body, r.Header.Get("X-Vault-Token")))
		serveOK(w, r)
	}))
	defer active.Close()
	standby := func(location string) (address string) {
		return serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", location)
			w.WriteHeader(http.StatusTemporaryRedirect)
		})
	}
	samePath := active.URL + "/v1/" + allowedPath

	t.Run("followed", func(t *testing.T) {
		c := dial(t, standby(samePath), nil)
		if _, err := c.Write(t.Context(), allowedPath, map[string]string{"a": "b"}, nil); err != nil {
			t.Fatal(err)
		}
		if want := `POST /v1/secret/good {"a":"b"} with hvs.root`; received.Load() != want {
			t.Errorf("the active node got %v, want %s", received.Load(), want)
		}
	})
	t.Run("list", func(t *testing.T) {
		if _, err := dial(t, standby(samePath+"?list=true"), nil).List(t.Context(), allowedPath); err != nil {
			t.Error(err)
		}
		_, err := dial(t, standby(samePath), nil).List(t.Context(), allowedPath) // would become a read
		wantKinds(t, err, "unavailable")
	})
	for name, location := range map[string]string{
		"different path":     active.URL + "/v1/secret/other",
		"with a query":       samePath + "?hvs.leak=1",
		"with a password":    strings.Replace(samePath, "http://", "http://hvs.user:hvs.word@", 1),
		"no host":            "file:///v1/" + allowedPath,
		"unsupported scheme": strings.Replace(samePath, "http://", "ftp://", 1),
		"malformed":          "http://[::1:hvs.bad/v1/" + allowedPath,
		"no location":        "",
		"second redirect":    standby(samePath) + "/v1/" + allowedPath,
	} {
		t.Run(name, func(t *testing.T) {
			received.Store(noRequest)
			wantKinds(t, dial(t, standby(location), nil).read(t), "unavailable")
			if received.Load() != noRequest {
				t.Errorf("the active node got %v, want no request", received.Load())
			}
		})
	}
	t.Run("from https to http", func(t *testing.T) {
		tlsStandby := httptest.NewTLSServer(withRootToken(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", samePath)
			w.WriteHeader(http.StatusTemporaryRedirect)
		}))
		defer tlsStandby.Close()
		received.Store(noRequest)
		c := dial(t, tlsStandby.URL, func(c *vaultapi.Config) { c.CACert = caFile(t, tlsStandby) })
		wantKinds(t, c.read(t), "unavailable")
		if received.Load() != noRequest {
			t.Error("the token was sent without encryption")
		}
	})
}

// caFile writes srv's certificate to a file for use as Config.CACert and returns the path.
func caFile(t *testing.T, srv *httptest.Server) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "ca.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw})
	testutil.WriteFile(t, path, text)
	return path
}

// If Vault's CA is not trusted, the error explains where to configure the CA.
func TestTLS(t *testing.T) {
	srv := httptest.NewTLSServer(withRootToken(serveOK))
	defer srv.Close()
	dial(t, srv.URL, func(c *vaultapi.Config) { c.CACert = caFile(t, srv) }).mustRead(t)
	otherCert, _ := pemtest.Pair(t, "other.test")
	otherCA := testutil.TempFile(t, "ca.pem", otherCert)
	for caCert, want := range map[string]string{
		otherCA: "add the CA that issued Vault's certificate to " + otherCA + " (vault.ca_cert); the file is reloaded for each connection",
		"":      "set vault.ca_cert to a PEM file containing the CA that issued Vault's certificate",
	} {
		err := dial(t, srv.URL, func(c *vaultapi.Config) { c.CACert = caCert }).read(t)
		wantKinds(t, err, "login", "unavailable")
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want it to contain %q", err, want)
		}
	}
}

// The client certificate is presented only for logins and token renewals. Vault rejects a
// renewal without it (pathLoginRenew in builtin/credential/cert). A replacement certificate
// takes effect at the next login.
func TestCertificateIsPresented(t *testing.T) {
	vault := newFakeVault()
	vault.ttl = 2 * time.Second // so that the token is renewed soon
	vault.secret = ""           // the login below sends only a RoleID

	var mu sync.Mutex
	presented := map[string][]string{} // certificates for each path, in request order
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if peers := r.TLS.PeerCertificates; len(peers) > 0 {
			mu.Lock()
			presented[r.URL.Path] = append(presented[r.URL.Path], string(peers[0].Raw))
			mu.Unlock()
		}
		if strings.HasSuffix(r.URL.Path, "/login") { // fakeVault has no cert auth, so substitute AppRole
			r.Body = io.NopCloser(strings.NewReader(`{"role_id":"` + roleID + `"}`))
		}
		resp, _ := vault.RoundTrip(r)
		defer func() { _ = resp.Body.Close() }()
		w.WriteHeader(resp.StatusCode)
		_, _ = io.Copy(w, resp.Body)
	}))

	srv.TLS = &tls.Config{ClientAuth: tls.RequestClientCert}
	srv.StartTLS()
	defer srv.Close()
	dir := t.TempDir()
	creds := vaultapi.Cert(vaultapi.CertConfig{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")})
	first := newClientCertificate(t, dir)
	c := connect(t, nil, creds, func(cfg *vaultapi.Config) {
		cfg.Address = srv.URL
		cfg.CACert = caFile(t, srv)
	})
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = c.Run(ctx)
	}()
	defer func() {
		stop()
		<-done
	}()

	// presentedExactly returns a function that reports whether the requests to path
	// presented exactly the given certificates, in order, ignoring consecutive repeats.
	presentedExactly := func(path string, want ...string) func() bool {
		return func() bool {
			mu.Lock()
			defer mu.Unlock()
			got := slices.Compact(slices.Clone(presented["/v1/"+path]))
			return slices.Equal(got, want)
		}
	}

	testutil.PollUntil(t, 20*time.Second, "the token is renewed with the certificate", presentedExactly(renewPath, first))
	second := newClientCertificate(t, dir)
	vault.revokeAll()
	c.mustRead(t)
	testutil.PollUntil(t, 20*time.Second, "the next login presents the new certificate", presentedExactly("auth/cert/login", first, second))
	testutil.PollUntil(t, 20*time.Second, "the next renewal presents the new certificate", presentedExactly(renewPath, first, second))
	if !presentedExactly(allowedPath)() {
		t.Error("certificate was presented for an ordinary request")
	}
}

// newClientCertificate writes a new certificate and its key to cert.pem and key.pem in dir, and
// returns the certificate.
func newClientCertificate(t *testing.T, dir string) string {
	t.Helper()
	cert, key := pemtest.Pair(t, "client.test")
	for to, content := range map[string]string{"cert.pem": cert, "key.pem": key} {
		if err := os.Rename(testutil.TempFile(t, to, content), filepath.Join(dir, to)); err != nil {
			t.Fatal(err)
		}
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"))
	if err != nil {
		t.Fatal(err)
	}
	return string(pair.Certificate[0])
}

// Concurrent requests use separate connections even if Vault offers HTTP/2. The server holds
// its responses until all requests are in flight.
func TestConcurrentRequestsUseSeparateConnections(t *testing.T) {
	const requests = 4
	remotes := make(chan string, requests) // client address of each connection
	allArrived := make(chan struct{})
	var arrived atomic.Int32
	srv := httptest.NewUnstartedServer(withRootToken(func(w http.ResponseWriter, r *http.Request) {
		remotes <- r.RemoteAddr
		if arrived.Add(1) == requests {
			close(allArrived)
		}
		select {
		case <-allArrived:
			serveOK(w, r)
		case <-r.Context().Done():
		}
	}))

	srv.EnableHTTP2 = true
	srv.StartTLS()
	defer srv.Close()
	c := dial(t, srv.URL, func(c *vaultapi.Config) { c.CACert = caFile(t, srv) })

	var callers sync.WaitGroup
	for range requests {
		callers.Go(func() {
			if err := c.read(t); err != nil {
				t.Error(err)
			}
		})
	}
	callers.Wait()

	close(remotes)
	connections := map[string]bool{}
	for remote := range remotes {
		connections[remote] = true
	}
	if len(connections) != requests {
		t.Errorf("got %d connections for %d concurrent requests, want one each", len(connections), requests)
	}
}

// A Conn neither uses nor modifies the VAULT_* environment variables, which would
// reconfigure or break the vault/api client.
func TestEnvironmentIsIgnored(t *testing.T) {
	var misdirected atomic.Int32
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { misdirected.Add(1) }))
	defer other.Close()

	variables := map[string]string{
		"VAULT_ADDR": other.URL, "VAULT_AGENT_ADDR": other.URL, "VAULT_PROXY_ADDR": other.URL, "VAULT_HTTP_PROXY": other.URL,
		"VAULT_TOKEN": "hvs.environment", "VAULT_NAMESPACE": "environment",
		"VAULT_HEADERS": `{"X-Vault-Namespace":"environment"}`, "VAULT_CACERT": "/nonexistent", "VAULT_SKIP_VERIFY": "neither",
		"VAULT_CLIENT_TIMEOUT": "bogus", "VAULT_MAX_RETRIES": "bogus", "VAULT_RATE_LIMIT": "bogus", "VAULT_WRAP_TTL": "5m",
		"VAULT_SRV_LOOKUP": "neither", "VAULT_DISABLE_REDIRECTS": "neither", "VAULT_CLIENT_CERT": "/nonexistent",
	}

	for name, value := range variables {
		t.Setenv(name, value)
	}
	var received atomic.Value
	address := serve(t, func(w http.ResponseWriter, r *http.Request) {
		received.Store(r.Header.Clone())
		serveOK(w, r)
	})
	dial(t, address, nil).mustRead(t)

	header, _ := received.Load().(http.Header)
	expect.Equal(t, "X-Vault-Token", header.Get("X-Vault-Token"), "hvs.root")
	expect.Equal(t, "X-Vault-Namespace", header.Values("X-Vault-Namespace"), nil)
	expect.Equal(t, "X-Vault-Wrap-Ttl", header.Values("X-Vault-Wrap-Ttl"), nil)
	if n := misdirected.Load(); n != 0 {
		t.Errorf("%d requests went to the address in the environment", n)
	}
	for name, value := range variables {
		if got := os.Getenv(name); got != value {
			t.Errorf("New changed %s to %q", name, got)
		}
	}
}

// New must not unset VAULT_TOKEN even briefly, because Signet may read the variable while
// another Conn is being created.
func TestVaultTokenVariableStaysSet(t *testing.T) {
	t.Setenv("VAULT_TOKEN", "hvs.environment")
	t.Setenv("VAULT_MAX_RETRIES", "bogus")

	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 25 {
				if _, err := vaultapi.New(vaultapi.Config{Address: "http://vault.test:8200", Credentials: vaultapi.Token(staticValue("hvs.root"))}); err != nil {
					t.Error(err)
				}
			}
		})
	}

	done := make(chan struct{})
	go func() {
		defer close(done)
		wg.Wait()
	}()

	for {
		if os.Getenv("VAULT_TOKEN") != "hvs.environment" {
			t.Fatal("the token is missing from the environment")
		}

		select {
		case <-done:
			return
		default:
		}
	}
}

// Requests go directly to Vault even if HTTP_PROXY is set. The test uses a subprocess because
// net/http reads the variable only once.
func TestEnvironmentProxyIsIgnored(t *testing.T) {
	const variable = "VAULTAPI_TEST_ADDRESS" // passes Vault's address to the subprocess

	if address := os.Getenv(variable); address != "" {
		// In the subprocess.
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
		if err != nil {
			t.Fatal(err)
		}
		if proxy, err := http.ProxyFromEnvironment(r); proxy == nil {
			t.Fatalf("test setup is invalid because net/http would not use the proxy for this address: %v", err)
		}

		dial(t, address, nil).mustRead(t)
		return
	}

	var requests atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	defer proxy.Close()
	address := strings.Replace(serve(t, serveOK), "127.0.0.1", proxiedLocalHost, 1) // net/http never uses a proxy for 127.0.0.1
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestEnvironmentProxyIsIgnored$")

	cmd.Env = append(os.Environ(), variable+"="+address, "HTTP_PROXY="+proxy.URL, "http_proxy="+proxy.URL)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
	if n := requests.Load(); n != 0 {
		t.Errorf("%d requests went through the proxy in HTTP_PROXY", n)
	}
}

// Connections are reused across bursts, error responses and idle periods.
func TestConnectionsAreReused(t *testing.T) {
	var connections atomic.Int32
	srv := httptest.NewUnstartedServer(withRootToken(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, deniedPath) {
			w.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(w, `{"errors":["permission denied"]}`)
			return
		}
		serveOK(w, r)
	}))

	srv.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	srv.Start()
	defer srv.Close()
	c := dial(t, srv.URL, func(c *vaultapi.Config) { c.MaxConns = 4 })
	const bursts, callers, rounds = 2, 32, 20

	for range bursts { // connections are idle between bursts
		var burst sync.WaitGroup
		for range callers {
			burst.Go(func() {
				for range rounds {
					if err := c.read(t); err != nil {
						t.Error(err)
					}
					if _, err := c.Read(t.Context(), deniedPath, nil); !errors.Is(err, vaultapi.ErrPermissionDenied) {
						t.Error(err)
					}
				}
			})
		}
		burst.Wait()
	}

	// The test allows more than MaxConns connections because, under load, net/http closes a
	// connection if its write goroutine does not report completion within 50ms.
	if n := connections.Load(); n > 40 {
		t.Errorf("got %d connections for %d requests, with at most 4 in flight", n, bursts*callers*rounds*2)
	}
}

// New rejects invalid configurations, and its errors do not contain secrets.
func TestNewRejectsInvalidConfig(t *testing.T) {
	creds := vaultapi.Token(staticValue("hvs.root"))
	emptyCAFile := testutil.TempFile(t, "empty.pem", "no certificate\n")
	for name, cfg := range map[string]vaultapi.Config{
		"no address":           {Credentials: creds},
		"no scheme":            {Credentials: creds, Address: "vault:8200"},
		"unsupported scheme":   {Credentials: creds, Address: "ftp://vault"},
		"password in address":  {Credentials: creds, Address: "https://hvs.user:hvs.word@vault"},
		"query in address":     {Credentials: creds, Address: "https://vault?a=b"},
		"fragment in address":  {Credentials: creds, Address: "https://vault#a"},
		"malformed address":    {Credentials: creds, Address: "https://va ult:hvs.x"},
		"no credentials":       {Address: "https://vault"},
		"no CA file":           {Credentials: creds, Address: "https://vault", CACert: filepath.Join(t.TempDir(), "absent")},
		"no CA in the file":    {Credentials: creds, Address: "https://vault", CACert: emptyCAFile},
		"newline in namespace": {Credentials: creds, Address: "https://vault", Namespace: "a\nb"},
	} {
		_, err := vaultapi.New(cfg)
		if err == nil {
			t.Errorf("%s: got no error", name)
			continue
		}
		wantNoSecret(t, name, err.Error())
	}
}
