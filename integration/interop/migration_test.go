package interop

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"github.com/golang-jwt/jwt/v5"

	"signet/integration/harness"
	"signet/integration/manual"
	"signet/testutil"
)

// TestMigration follows docs/recipes/moving.md to migrate from a former issuer to Signet,
// roll back, and migrate to Signet again. At each step, every verifier must accept every
// token issued so far, and every session must survive.
func TestMigration(t *testing.T) {
	t.Parallel()
	m := newMigration(t)
	cachingAPI := &cachingVerifier{address: m.issuer + "/keys.json"}
	cachingAPI.readKeys(t)
	// go-oidc reads the list of supported algorithms only at startup, so an API cannot
	// accept ES256 tokens until it is restarted (see docs/key-rotation.md).
	verifyNeverRestarted, verifyRestarted := newGoOIDC(t, m.issuer), newGoOIDC(t, m.issuer)
	m.verifiers = []example{
		{name: "long JWKS cache", try: cachingAPI.verify},
		{name: "go-oidc", try: func(token string) error { return verifyRestarted(token) }},
		{name: "go-oidc, never restarted, without ES256", try: func(token string) error {
			if strings.HasPrefix(token, es256HeaderPrefix) {
				return nil
			}
			return verifyNeverRestarted(token)
		}},
	}
	m.run(t, func() {
		cachingAPI.readKeys(t)
		verifyRestarted = newGoOIDC(t, m.issuer)
	})
}

// TestLongMigration is like TestMigration, but uses six verifiers from docs/verifying.md.
// They are configured with the former issuer's JWKS URL and token type.
func TestLongMigration(t *testing.T) {
	t.Parallel()
	m := newMigration(t)
	p := readPage(t, "verifying.md", m.issuer)
	replacer := strings.NewReplacer(
		"/.well-known/jwks.json", "/keys.json", "at+jwt", "JWT", `"ES256"`, `"RS256", "ES256"`,
		// Shorten jwx's refresh interval. Also lower its minimum interval, in case a fetch
		// fails while HAProxy is restarting.
		"15*time.Minute)", "5*time.Second), jwk.WithMinInterval(5*time.Second)",
	)
	p.Text = replacer.Replace(p.Text)
	m.verifiers = []example{
		p.startGo(t, "golang-jwt and keyfunc", "Go", 0), p.startGo(t, "go-oidc", otherGoSection, 0), p.startGo(t, "jwx", otherGoSection, 1), p.startNode(t), p.startPython(t), p.startRuby(t),
	}
	m.run(t, func() {
		for _, c := range m.clients {
			token := m.stack.Signet(0).ClientCredentials(t, c)
			for _, e := range m.verifiers {
				harness.Eventually(t, time.Minute, e.name+" has Signet's keys", func() bool { return e.try(token) == nil })
			}
		}
	})
}

// A migration is a deployment that is moving from a former issuer to Signet. Both issuers
// run behind HAProxy.
type migration struct {
	page    page
	issuer  string // HAProxy's URL, which is the iss claim of every token
	former  *formerIssuer
	stack   *harness.Stack
	haproxy *harness.Child

	clients   []harness.Client  // services; the first uses RS256, the second ES256
	login     harness.Client    // the login service, which may also introspect tokens
	sessions  map[string]string // each user's latest refresh token
	verifiers []example

	issued  []string // all access tokens issued so far; none expires during the test
	results table
	steps   []string // column names of the results table
}

func newMigration(t *testing.T) *migration {
	t.Helper()
	for _, program := range []string{"haproxy", "nginx", "openssl", "curl"} {
		_, err := exec.LookPath(program)
		harness.Need(t, err == nil, program)
	}
	m := &migration{
		issuer:  "http://" + harness.FreeAddr(t),
		clients: []harness.Client{{ID: "orders", Secret: "tiger"}, {ID: "shipping", Secret: "my secret: ü"}},
		login:   harness.Client{ID: "login", Secret: "a+b=c"},
	}
	m.page = readPage(t, "recipes/moving.md", m.issuer)
	m.former = newFormerIssuer(t, m.issuer, append(m.clients, m.login)...)
	m.sessions = map[string]string{"alice": formerRefreshPrefix + "alice"}
	hashes := m.captureSecretHashes(t)
	m.startProxy(t, initialConfig)
	dir := t.TempDir()
	manual.RunShell(t, dir, m.page.Code(t, prepareSection, 0))

	var clients string
	for id, settings := range map[string]string{
		"orders":   "grants: [client_credentials]",
		"shipping": "grants: [client_credentials], ring: signet-es256",
		"login":    `grants: [issue, refresh_token], subjects: ["*"], introspect: true`,
	} {
		clients += fmt.Sprintf("  - {id: %s, secrets: [%q], audiences: [%q], typ: JWT, %s}\n", id, hashes[id], billingAudience, settings)
	}
	m.stack = harness.New(t, &harness.Options{
		Rings:   []harness.Ring{{Name: "signet-rs256", Algorithm: "RS256"}, {Name: "signet-es256", Algorithm: "ES256"}},
		Clients: clients,
		EditConfig: func(config string) string {
			former := fmt.Sprintf("keys: {former: {file: %s/former.json, until: %s}, ", dir, time.Now().Add(time.Hour).Format(time.RFC3339))
			config = strings.Replace(config, "keys: {", former, 1)
			return regexp.MustCompile(`(?m)^issuer: .*$`).ReplaceAllString(config, "issuer: "+m.issuer)
		},
	})
	return m
}

const (
	prepareSection     = "Prepare the migration"
	switchSection      = "Switch traffic to Signet"
	rollbackSection    = "Roll back"
	migrateAwaySection = "Migrate away from Signet"
)

// run performs the migration. The waitForKeys function must block until all verifiers have
// the keys of both issuers, as moving.md requires after step 1.
func (m *migration) run(t *testing.T, waitForKeys func()) {
	t.Helper()
	m.checkMirroredTraffic(t)
	m.check(t, "before", true)
	m.startProxy(t, step1Config)
	m.check(t, "step 1", true)
	waitForKeys()

	m.startProxy(t, step2Config)
	session := m.post(t, "/v1/tokens", m.login, "application/json", `{"subject": "bob", "refresh": true}`)
	m.sessions["bob"] = session.String(t, "refresh_token")
	m.check(t, "step 2", false)
	m.startProxy(t, step1Config)
	m.check(t, "rollback", true)
	m.startProxy(t, step2Config)
	m.check(t, "step 2 again", false)
	m.issued = append(m.issued, m.signWithoutSignet(t))
	m.stopSignet(t)
	m.verify(t, "without Signet")

	var rows []string
	for _, e := range m.verifiers {
		rows = append(rows, e.name)
	}
	t.Log(m.results.markdown(rows, m.steps))
}

// check requests a token for every client, refreshes every session, and then verifies all
// tokens issued so far. If wantFormer is set, the clients' tokens must come from the former
// issuer; otherwise they must come from Signet.
func (m *migration) check(t *testing.T, step string, wantFormer bool) {
	t.Helper()
	for _, c := range m.clients {
		token := m.post(t, "/token", c, formType, "grant_type=client_credentials").String(t, "access_token")
		if fromFormer := harness.KID(t, token) == formerKID; fromFormer != wantFormer {
			t.Errorf("%s: %s: token is from the former issuer = %t, want %t", step, c.ID, fromFormer, wantFormer)
		}
		m.issued = append(m.issued, token)
	}
	for user, refreshToken := range m.sessions {
		result := m.post(t, "/token", m.login, formType, "grant_type=refresh_token&refresh_token="+refreshToken)
		m.sessions[user] = result.String(t, "refresh_token")
		m.issued = append(m.issued, result.String(t, "access_token"))
	}
	for _, token := range m.issued {
		if active := m.post(t, "/introspect", m.login, formType, "token="+token).JSON["active"]; active != true {
			t.Errorf("%s: a token for %v is not active", step, harness.Claims(t, token)["sub"])
		}
	}
	m.verify(t, step)
}

func (m *migration) verify(t *testing.T, step string) {
	t.Helper()
	m.steps = append(m.steps, step)
	runInParallel(m.verifiers, func(e example) {
		accepted := 0
		for _, token := range m.issued {
			if err := e.try(token); err != nil {
				t.Errorf("%s: %s rejected a token for %v: %v", step, e.name, harness.Claims(t, token)["sub"], err)
				continue
			}
			accepted++
		}
		m.results.set(e.name, step, fmt.Sprintf("%d of %d", accepted, len(m.issued)))
	})
}

const formType = "application/x-www-form-urlencoded"

func (m *migration) post(t *testing.T, path string, client harness.Client, contentType, body string) harness.Response {
	t.Helper()
	return postTo(t, m.issuer+path, client, contentType, body).Want(t, http.StatusOK)
}

func postTo(t *testing.T, address string, client harness.Client, contentType, body string) harness.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, address, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	req.Header.Set("Content-Type", contentType)
	if client.ID != "" {
		req.SetBasicAuth(url.QueryEscape(client.ID), url.QueryEscape(client.Secret))
	}
	httpResp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer closeBody(t, httpResp)
	resp := harness.Response{Status: httpResp.StatusCode, Header: httpResp.Header}
	if resp.Body, err = io.ReadAll(httpResp.Body); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(resp.Body, &resp.JSON); err != nil {
		t.Fatalf("%s: %v in %s", address, err, resp.Body)
	}
	return resp
}

// These functions derive each step's HAProxy configuration from the configuration in
// docs/recipes/moving.md.

func initialConfig(config string) string {
	return regexp.MustCompile(`(?m)^ +use_backend .*\n`).ReplaceAllString(config, "")
}

func step1Config(config string) string {
	return regexp.MustCompile(`(?m)^ +use_backend .*client_credentials.*\n`).ReplaceAllString(config, "")
}

func step2Config(config string) string { return config }

func (m *migration) startProxy(t *testing.T, editConfig func(config string) string) {
	t.Helper()
	signet := strings.TrimPrefix(m.issuer, "http://") // placeholder until Signet starts; nothing is routed to it
	if m.stack != nil {
		signet = strings.TrimPrefix(m.stack.Signet(0).URL, "http://")
	}
	config := m.page.Code(t, switchSection, 0,
		":443 ssl crt /etc/haproxy/tokens.pem", strings.TrimPrefix(m.issuer, "http://"),
		"former.example.com:8080", m.former.Listener.Addr().String(), "signet.example.com:8080", signet)
	m.startHAProxy(t, editConfig(config))
}

func (m *migration) startHAProxy(t *testing.T, config string) {
	t.Helper()
	const defaults = "defaults\n    mode http\n    timeout connect 5s\n    timeout client 10s\n    timeout server 10s\n    log stdout format raw local0\n"
	if m.haproxy != nil {
		m.haproxy.Stop(t)
	}
	m.haproxy = harness.StartChild(t, "haproxy", "haproxy", "-f", testutil.WriteIn(t, t.TempDir(), "haproxy.cfg", defaults+config))
	harness.Eventually(t, 10*time.Second, "haproxy responds", func() bool {
		resp, err := http.Get(m.issuer + "/keys.json") //nolint:noctx // a local address
		if err != nil {
			return false
		}
		closeBody(t, resp)
		return resp.StatusCode == http.StatusOK
	})
}

// captureSecretHashes makes HAProxy log the hash of each client secret, and returns the
// hashes by client ID.
func (m *migration) captureSecretHashes(t *testing.T) (hashes map[string]string) {
	t.Helper()
	m.startHAProxy(t, m.page.gatewayFile(t, "haproxy-secrets.cfg", "bind :8080", "bind "+strings.TrimPrefix(m.issuer, "http://"))+
		"backend former\n    server former "+m.former.Listener.Addr().String()+"\n")
	for _, c := range m.clients {
		m.post(t, "/token", c, formType, "grant_type=client_credentials")
	}
	form := url.Values{"grant_type": {"client_credentials"}, "client_id": {m.login.ID}, "client_secret": {m.login.Secret}}
	m.post(t, "/token", harness.Client{}, formType, form.Encode())
	m.haproxy.Stop(t)
	hashes = map[string]string{}
	for _, line := range regexp.MustCompile(`(?m)^200 (\w+) (sha256:\S+)$`).FindAllStringSubmatch(m.haproxy.Log(), -1) {
		hashes[line[1]] = line[2]
	}
	output := manual.RunShell(t, t.TempDir(), m.page.Code(t, prepareSection, 2), "SECRET="+m.clients[0].Secret)
	if got := strings.TrimSpace(output); got != hashes[m.clients[0].ID] {
		t.Errorf("the documented command printed %s, but HAProxy logged %v", got, hashes)
	}
	return hashes
}

// checkMirroredTraffic makes nginx mirror a token request to Signet. Signet must record the
// client's ID, even though it does not know the client.
func (m *migration) checkMirroredTraffic(t *testing.T) {
	t.Helper()
	address, dir := harness.FreeAddr(t), t.TempDir()
	config := "daemon off; master_process off; pid pid; error_log stderr;\nevents {}\nhttp {\naccess_log off;\n" +
		"client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path f; scgi_temp_path s; uwsgi_temp_path u;\n" +
		"server {\nlisten " + address + ";\n" + m.page.Code(t, prepareSection, 3,
		"former.example.com:8080", m.former.Listener.Addr().String(),
		"signet.example.com:8080", strings.TrimPrefix(m.stack.Signet(0).URL, "http://")) + "}\n}\n"
	nginx := harness.StartChild(t, "nginx", "nginx", "-e", "stderr", "-p", dir, "-c", testutil.WriteIn(t, dir, "nginx.conf", config))
	forgottenClient := harness.Client{ID: "forgotten", Secret: "x"}
	m.former.secrets[forgottenClient.ID] = forgottenClient.Secret
	harness.Eventually(t, 10*time.Second, "nginx responds", func() bool {
		resp, err := http.Get("http://" + address) //nolint:noctx // a local address
		if err == nil {
			closeBody(t, resp)
		}
		return err == nil
	})
	result := postTo(t, "http://"+address+"/token", forgottenClient, formType, "grant_type=client_credentials").Want(t, http.StatusOK)
	if kid := harness.KID(t, result.String(t, "access_token")); kid != formerKID {
		t.Errorf("got kid %s, want the former issuer's", kid)
	}
	command := m.page.Code(t, prepareSection, 4, "issuance.jsonl", m.stack.Records(0)+" || true")
	harness.Eventually(t, 10*time.Second, "the issuance records contain the client ID", func() bool {
		return strings.Contains(manual.RunShell(t, dir, command), `"client_id":"forgotten"`)
	})
	nginx.Stop(t)
}

// signWithoutSignet uses the commands in docs/recipes/moving.md to sign a token directly
// with the key in Vault.
func (m *migration) signWithoutSignet(t *testing.T) string {
	t.Helper()
	programs := t.TempDir()
	harness.InstallVaultCommand(t, programs)
	kid := harness.KID(t, m.stack.Signet(0).ClientCredentials(t, m.clients[1]))
	return strings.TrimSpace(manual.RunShell(t, programs, m.page.Code(t, migrateAwaySection, 0),
		"KID="+kid, "VERSION=1", "PATH="+programs+":"+os.Getenv("PATH"), "VAULT_ADDR="+m.stack.Vault.Addr, "VAULT_TOKEN="+m.stack.Vault.RootToken))
}

// stopSignet gives HAProxy a copy of the JWKS and then stops Signet. It also adds a
// verifier that can get its keys only from that copy.
func (m *migration) stopSignet(t *testing.T) {
	t.Helper()
	signet := m.stack.Signet(0)
	jwksFile := testutil.WriteIn(t, t.TempDir(), "both.json", string(signet.Get(t, "/.well-known/jwks.json").Want(t, http.StatusOK).Body))
	m.startProxy(t, func(config string) string {
		const defaultBackend = "    default_backend former\n"
		return strings.Replace(initialConfig(config), defaultBackend, m.page.Code(t, rollbackSection, 0, "/etc/haproxy/both.json", jwksFile)+defaultBackend, 1)
	})
	signet.Stop(t)
	verifier := &cachingVerifier{address: m.issuer + "/keys.json"}
	verifier.readKeys(t)
	m.verifiers = append(m.verifiers, example{name: "started after Signet stopped", try: verifier.verify})
}

// A cachingVerifier simulates an API with a long-lived JWKS cache. It refreshes the JWKS
// only when readKeys is called.
type cachingVerifier struct {
	address string
	keys    jose.JSONWebKeySet
}

func (v *cachingVerifier) readKeys(t *testing.T) {
	t.Helper()
	resp, err := http.Get(v.address) //nolint:noctx // a local address
	if err != nil {
		t.Fatal(err)
	}
	defer closeBody(t, resp)
	v.keys = jose.JSONWebKeySet{}
	if err := json.NewDecoder(resp.Body).Decode(&v.keys); err != nil {
		t.Fatal(err)
	}
}

func (v *cachingVerifier) verify(token string) error {
	_, err := jwt.Parse(token, func(t *jwt.Token) (any, error) {
		kid, _ := t.Header["kid"].(string)
		if found := v.keys.Key(kid); len(found) == 1 && found[0].Algorithm == t.Method.Alg() {
			return found[0].Key, nil
		}
		return nil, fmt.Errorf("no unique key with kid %q", kid)
	}, jwt.WithValidMethods([]string{"RS256", "ES256"}), jwt.WithAudience(billingAudience), jwt.WithLeeway(5*time.Second))
	return err
}

func newGoOIDC(t *testing.T, issuer string) (verify func(token string) error) {
	t.Helper()
	provider, err := oidc.NewProvider(t.Context(), issuer)
	if err != nil {
		t.Fatal(err)
	}
	verifier := provider.Verifier(&oidc.Config{ClientID: billingAudience})
	return func(token string) error {
		_, err := verifier.Verify(t.Context(), token)
		return err
	}
}

const (
	formerKID           = "2021-key"             // as in docs/recipes/moving.md
	formerRefreshPrefix = "session-of-"          // followed by the user name
	es256HeaderPrefix   = "eyJhbGciOiJFUzI1NiIs" // base64url encoding of the prefix `{"alg":"ES256",`
)

// A formerIssuer is a fake of the issuer that Signet replaces. It uses the same paths and
// kid as docs/recipes/moving.md.
type formerIssuer struct {
	*httptest.Server
	issuer  string
	key     *rsa.PrivateKey
	secrets map[string]string // by client ID
}

func newFormerIssuer(t *testing.T, issuer string, clients ...harness.Client) *formerIssuer {
	t.Helper()
	f := &formerIssuer{issuer: issuer, secrets: map[string]string{}}
	for _, c := range clients {
		f.secrets[c.ID] = c.Secret
	}
	var err error
	if f.key, err = rsa.GenerateKey(rand.Reader, 2048); err != nil {
		t.Fatal(err)
	}
	publicKey := jose.JSONWebKey{Key: f.key.Public(), KeyID: formerKID, Algorithm: "RS256", Use: "sig"}
	mux := http.NewServeMux()
	serve := func(pattern string, result func(r *http.Request) any) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			body := result(r)
			if body == nil {
				w.WriteHeader(http.StatusBadRequest)
			}
			_ = json.NewEncoder(w).Encode(body)
		})
	}
	serve("GET /keys.json", func(*http.Request) any { return jose.JSONWebKeySet{Keys: []jose.JSONWebKey{publicKey}} })
	serve("GET /.well-known/openid-configuration", func(*http.Request) any {
		return map[string]any{"issuer": issuer, "jwks_uri": issuer + "/keys.json", "id_token_signing_alg_values_supported": []string{"RS256"}}
	})
	serve("POST /token", f.token)
	serve("POST /introspect", func(r *http.Request) any {
		_, err := jwt.Parse(r.PostFormValue("token"), func(*jwt.Token) (any, error) { return f.key.Public(), nil })
		return map[string]bool{"active": err == nil}
	})
	f.Server = httptest.NewServer(mux)
	t.Cleanup(f.Close)
	return f
}

// token returns the token response, or nil to reject the request.
func (f *formerIssuer) token(r *http.Request) any {
	id, secret, _ := r.BasicAuth()
	id, _ = url.QueryUnescape(id)
	secret, _ = url.QueryUnescape(secret)
	if id == "" {
		id, secret = r.PostFormValue("client_id"), r.PostFormValue("client_secret")
	}
	if secret == "" || secret != f.secrets[id] {
		return nil
	}
	subject, refreshToken := id, r.PostFormValue("refresh_token")
	if r.PostFormValue("grant_type") == "refresh_token" {
		user, ok := strings.CutPrefix(refreshToken, formerRefreshPrefix)
		if !ok {
			return nil
		}
		subject = user
	}
	token := jwt.NewWithClaims(jwt.SigningMethodRS256, jwt.MapClaims{"iss": f.issuer, "sub": subject, "aud": billingAudience, "exp": time.Now().Add(time.Hour).Unix()})
	token.Header["kid"] = formerKID
	signed, err := token.SignedString(f.key)
	if err != nil {
		return nil
	}
	return map[string]any{"access_token": signed, "token_type": "Bearer", "expires_in": 3600, "refresh_token": refreshToken}
}
