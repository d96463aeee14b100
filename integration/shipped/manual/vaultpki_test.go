package manual

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"signet/clients"
	"signet/integration/harness"
	"signet/internal/tlsutil"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/pemtest"
	"signet/testutil/realtest"
)

// A pkiWalkthrough follows docs/integrate/mtls.md with certificates from vault-pki.sh.
type pkiWalkthrough struct {
	*harness.Stack

	page     doctest.Page
	term     terminal
	tokenURL string
	server   tls.Certificate // of the mutual TLS listener and the API
	roots    *x509.CertPool  // holds server
}

// newPKIWalkthrough creates the CA and the client, and issues the first certificate.
func newPKIWalkthrough(t *testing.T) *pkiWalkthrough {
	t.Helper()
	address := harness.FreeAddr(t)
	cert, key := pemtest.Pair(t, "localhost")
	w := &pkiWalkthrough{page: doctest.Read(t, "docs/integrate/mtls.md"), tokenURL: "https://" + address + "/oauth2/token", roots: x509.NewCertPool()}
	var err error
	if w.server, err = tls.X509KeyPair([]byte(cert), []byte(key)); err != nil {
		t.Fatal(err)
	}
	w.roots.AddCert(w.server.Leaf)
	listen := fmt.Sprintf("listen: {mtls: {address: %q, url: %q, cert: %q, key: %q}, ",
		address, "https://"+address, testutil.TempFile(t, "tls.pem", cert), testutil.TempFile(t, "tls-key.pem", key))
	w.Stack = harness.New(t, &harness.Options{
		EditConfig: func(config string) string { return strings.Replace(config, "listen: {", listen, 1) },
		BeforeServe: func(stack *harness.Stack) {
			w.term = newTerminal(t, filepath.Dir(stack.CredentialsDir)).withVault(stack.Vault, stack.Vault.RootToken)
			testutil.WriteIn(t, w.term.dir, "server-ca.pem", cert)
			w.runScript(t, "create")
			w.term.run(t, w.page.BlockWith(t, "signet client new ", "--id orders", "--id orders --certificate-bound"))
		},
	})
	w.issue(t)
	return w
}

func (w *pkiWalkthrough) runScript(t *testing.T, arguments string) {
	t.Helper()
	testutil.WriteIn(t, w.term.dir, "vault-pki.sh", doctest.Read(t, "docs/examples/mtls/vault-pki.sh").Text)
	w.term.run(t, "sh vault-pki.sh "+arguments)
}

func (w *pkiWalkthrough) loadCertificate() (*tls.Certificate, error) {
	path := filepath.Join(w.term.dir, "orders.pem")
	pair, err := tlsutil.LoadPair(path, path)
	return &pair, err
}

// issue issues or renews the workload's certificate, and returns it.
func (w *pkiWalkthrough) issue(t *testing.T) *x509.Certificate {
	t.Helper()
	w.runScript(t, "issue")
	pair, err := w.loadCertificate()
	if err != nil {
		t.Fatal(err)
	}
	return pair.Leaf
}

// newClient returns a client that reads the certificate for each handshake.
func (w *pkiWalkthrough) newClient(t *testing.T) *harness.MTLSClient {
	t.Helper()
	c := &harness.MTLSClient{ID: "orders", TokenURL: w.tokenURL}
	c.Transport = &http.Transport{TLSClientConfig: &tls.Config{
		RootCAs: w.roots,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			c.Handshakes.Add(1)
			return w.loadCertificate()
		},
	}}
	t.Cleanup(c.Transport.CloseIdleConnections)
	return c
}

// changeCAs runs a step of the CA replacement and waits until the replica has loaded the bundle.
func (w *pkiWalkthrough) changeCAs(t *testing.T, arguments string) {
	t.Helper()
	loads := func() int { return strings.Count(w.Signet(0).Log(), "clients loaded") }
	before := loads()
	w.runScript(t, arguments)
	harness.Eventually(t, 30*time.Second, "the replica loads the bundle", func() bool { return loads() > before })
}

// startAPI starts an API that has Signet check each token against the caller's certificate.
func (w *pkiWalkthrough) startAPI(t *testing.T) (address string) {
	t.Helper()
	verifyURL := w.Signet(0).URL + "/v1/verify?certificate=header&bound=true&audience=" + url.QueryEscape(billingAudience)
	api := httptest.NewUnstartedServer(http.HandlerFunc(func(out http.ResponseWriter, in *http.Request) {
		r := httptest.NewRequestWithContext(in.Context(), http.MethodGet, verifyURL, nil)
		r.Header.Set("Authorization", in.Header.Get("Authorization"))
		r.Header.Set("Client-Cert", ":"+base64.StdEncoding.EncodeToString(in.TLS.PeerCertificates[0].Raw)+":")
		response, err := http.DefaultTransport.RoundTrip(r)
		if err != nil {
			t.Error(err)
			return
		}
		_ = response.Body.Close()
		if response.StatusCode != http.StatusNoContent {
			out.WriteHeader(response.StatusCode)
		}
		_, _ = fmt.Fprint(out, response.Header.Get("Signet-Client"))
	}))
	api.TLS = &tls.Config{Certificates: []tls.Certificate{w.server}, ClientAuth: tls.RequireAnyClientCert}
	api.StartTLS()
	t.Cleanup(api.Close)
	return api.URL
}

func isBoundTo(t *testing.T, token string, certificate *x509.Certificate) bool {
	t.Helper()
	cnf, _ := harness.Claims(t, token)["cnf"].(map[string]any)
	return cnf["x5t#S256"] == clients.Thumbprint(certificate.Raw)
}

// TestVaultPKIWalkthrough uses `signet token --out` and curl through a renewal and a CA
// replacement.
func TestVaultPKIWalkthrough(t *testing.T) {
	t.Parallel()
	w := newPKIWalkthrough(t)
	first := w.issue(t)
	old := w.newClient(t)
	old.Token(t) // opens a connection with the first certificate
	sidecar := w.term.start(t, "signet token --issuer "+w.Signet(0).URL+" --ca-cert server-ca.pem --client orders --cert orders.pem --out token")
	call := `curl --cacert server-ca.pem --cert orders.pem -H "Authorization: Bearer $(cat token)" ` + w.startAPI(t)

	callWith := func(certificate *x509.Certificate) {
		t.Helper()
		harness.Eventually(t, 30*time.Second, "the token is bound to the current certificate", func() bool {
			token, err := os.ReadFile(filepath.Join(w.term.dir, "token"))
			return err == nil && isBoundTo(t, string(token), certificate)
		})
		if got := w.term.run(t, call); got != "orders" {
			t.Errorf("the API saw client %q, want orders", got)
		}
	}

	neighbor := map[string]string{"uri_sans": harness.SPIFFEID("billing")}
	if status, result := w.Vault.Do(t, w.Vault.RootToken, http.MethodPost, "pki/issue/orders", neighbor); status != http.StatusBadRequest {
		t.Errorf("a certificate for another workload: got status %d (%v), want 400", status, result["errors"])
	}

	callWith(first)
	callWith(w.issue(t))
	w.changeCAs(t, "add-ca workloads-2")
	w.runScript(t, "use-ca workloads-2")
	last := w.issue(t)
	w.changeCAs(t, "remove-old-ca")
	callWith(last)

	w.newClient(t).Token(t)
	if _, err := old.TryToken(); err == nil && old.Handshakes.Load() == 1 {
		t.Error("a certificate of the removed CA still obtains tokens")
	}
	if strings.Contains(sidecar.Log(), "retrying") {
		t.Errorf("a token request failed:\n%s", sidecar.Log())
	}
}

// TestLongVaultPKIUnderLoad replaces the CA and renews the certificate while clients that
// never close their connections request tokens continuously.
func TestLongVaultPKIUnderLoad(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	w := newPKIWalkthrough(t)
	var (
		latest   [4]atomic.Pointer[string] // the most recent token of each client
		requests atomic.Int64
		stopped  atomic.Bool
		wg       sync.WaitGroup
	)
	defer wg.Wait()
	defer stopped.Store(true)

	for i := range latest {
		client := w.newClient(t)
		latest[i].Store(new(client.Token(t)))

		wg.Go(func() {
			tick := time.NewTicker(50 * time.Millisecond)
			defer tick.Stop()

			for ; !stopped.Load(); <-tick.C {
				token, err := client.TryToken()
				if err != nil {
					t.Errorf("a token request failed: %v", err)
					return
				}
				latest[i].Store(&token)
				requests.Add(1)
			}
		})
	}

	w.changeCAs(t, "add-ca workloads-2")
	w.runScript(t, "use-ca workloads-2")
	renewed, renewedAt := w.issue(t), time.Now()

	harness.Eventually(t, 70*time.Second, "every client's tokens are bound to the renewed certificate", func() bool {
		for i := range latest {
			if !isBoundTo(t, *latest[i].Load(), renewed) {
				return false
			}
		}
		return true
	})

	delay := time.Since(renewedAt)
	w.changeCAs(t, "remove-old-ca")
	before := requests.Load()
	harness.Eventually(t, 30*time.Second, "requests succeed without the old CA", func() bool { return requests.Load() > before+20 })
	t.Logf("%d tokens; bound to the renewed certificate after %v", requests.Load(), delay.Round(time.Second))
}
