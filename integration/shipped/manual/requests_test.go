package manual

import (
	"crypto/ecdsa"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
	"signet/testutil/pemtest"
)

// exampleOkta is the identity provider in the manual's examples.
const exampleOkta = "https://acme.okta.com"

// A requestStack is a stack that has the clients needed for the example requests in the
// manual.
type requestStack struct {
	*harness.Stack

	term    terminal          // runs commands in the directory that holds clients.yaml
	secrets map[string]string // by client ID
	mtlsURL string
	oktaKey *ecdsa.PrivateKey
}

// TestDocumentedRequests uses the manual's commands to create clients and request tokens.
func TestDocumentedRequests(t *testing.T) {
	t.Parallel()
	s := newRequestStack(t)
	for name, test := range map[string]func(*testing.T){
		"client secret":     s.testClientSecret,
		"mutual TLS":        s.testMutualTLS,
		"login service":     s.testLoginService,
		"identity provider": s.testIdentityProvider,
		"token exchange":    s.testTokenExchange,
		"agent":             s.testAgent,
		"MCP server":        s.testMCPServer,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

func newRequestStack(t *testing.T) *requestStack {
	t.Helper()
	address := harness.FreeAddr(t)
	s := &requestStack{secrets: map[string]string{}, mtlsURL: "https://" + address}
	cert, key := pemtest.Pair(t, "localhost")
	listen := fmt.Sprintf("listen: {mtls: {address: %q, url: %q, cert: %q, key: %q}, ",
		address, s.mtlsURL, testutil.TempFile(t, "tls.pem", cert), testutil.TempFile(t, "tls-key.pem", key))
	s.Stack = harness.New(t, &harness.Options{
		RetryOn503: true,
		Clients:    s.clientEntries(t),
		EditConfig: func(config string) string { return strings.Replace(config, "listen: {", listen, 1) },
		BeforeServe: func(stack *harness.Stack) {
			s.term = newTerminal(t, filepath.Dir(stack.CredentialsDir))
			testutil.WriteIn(t, s.term.dir, "server-ca.pem", cert)
			s.createClients(t)
		},
	})
	return s
}

// clientEntries returns clients.yaml entries for the clients and issuers that the manual
// shows as YAML or describes in prose.
func (s *requestStack) clientEntries(t *testing.T) string {
	t.Helper()
	hash := func(id string) string {
		client := harness.NewClient(t, id)
		s.secrets[id] = client.Secret
		return client.Hash
	}
	var oktaJWKS string
	s.oktaKey, oktaJWKS = harness.NewClusterKey(t)
	// To send claims with a refresh request, the client needs the issue grant and must list
	// those claims by name.
	users := doctest.Read(t, "docs/integrate/identity-providers.md").BlockWith(t, "- id: portal", exampleOkta+`"`, exampleOkta+`", jwks: `+oktaJWKS,
		"grants: [", "grants: [issue, ", "claims: [", "claims: [amr, ")
	issuers, portal, _ := strings.Cut(regexp.MustCompile(`sha256:[\w-]+`).ReplaceAllString(users, hash("portal")), "clients:\n")
	// Another default audience shows that the documented request selects its own.
	_, shop, _ := strings.Cut(doctest.Read(t, "docs/integrate/token-exchange.md").BlockWith(t, "- id: shop", "sha256:...", hash("shop"),
		"billing:read", "profile", "audiences: [", "audiences: [https://shop.example.com, "), "clients:\n")
	page := doctest.Read(t, "docs/integrate/token-exchange.md")
	agents := page.BlockWith(t, "- id: agent", "sha256:...", hash("agent")) + page.BlockWith(t, "- id: assistant", "sha256:...", hash("assistant"))
	return portal + shop + agents + fmt.Sprintf(`
  - {id: agent-login, secrets: [%q], grants: [issue], subjects: ["user:*"], audiences: [https://agent.example.com], claims: [authorization_details]}
  - {id: gateway, secrets: [%q], introspect: true, audiences: [%q, https://api.example.com, https://agent.example.com, https://vault.example.com]}
`, hash("agent-login"), hash("gateway"), billingAudience) + issuers
}

// createClients runs the manual's commands that create a client.
func (s *requestStack) createClients(t *testing.T) {
	t.Helper()
	ca := pemtest.NewCA(t)
	certificate := ca.Issue(t, harness.SPIFFEID("orders"))
	testutil.WriteIn(t, s.term.dir, "pki-ca.pem", ca.PEM())
	testutil.WriteIn(t, s.term.dir, "orders.pem", certificate.PEM())
	testutil.WriteIn(t, s.term.dir, "orders-key.pem", certificate.KeyPEM(t))
	s.term.run(t, doctest.Read(t, "docs/integrate/mtls.md").BlockWith(t, "signet client "))
	s.secrets["login"] = printedSecret(t, s.term.run(t, doctest.Read(t, "docs/integrate/login.md").BlockWith(t, "signet client ")))
	// The mutual TLS recipe has already used the ID "orders".
	command := doctest.Read(t, "docs/integrate/getting-tokens.md").BlockWith(t, "signet client ", " orders ", " invoices ")
	s.secrets["invoices"] = printedSecret(t, s.term.run(t, command))
}

// curl runs a command against the replica and returns the JSON response.
func (s *requestStack) curl(t *testing.T, command string) harness.Response {
	t.Helper()
	resp := harness.Response{Body: []byte(s.term.run(t, strings.ReplaceAll(command, doctest.ExampleIssuer, s.Signet(0).URL)))}
	if err := json.Unmarshal(resp.Body, &resp.JSON); err != nil {
		t.Fatalf("%s\n%v: %s", command, err, resp.Body)
	}
	return resp
}

// wantToken checks that a token is active and has the claims in want, a JSON object.
func (s *requestStack) wantToken(t *testing.T, token, want string) {
	t.Helper()
	if !s.Signet(0).Active(t, harness.Client{ID: "gateway", Secret: s.secrets["gateway"]}, token) {
		t.Error("the token is not active")
	}
	var wantClaims map[string]any
	if err := json.Unmarshal([]byte(want), &wantClaims); err != nil {
		t.Fatalf("%v: %s", err, want)
	}
	claims := harness.Claims(t, token)
	for name, value := range wantClaims {
		expect.Equal(t, "claim "+name, claims[name], value)
	}
}

const ordersClaims = `{"sub": "orders", "aud": "https://billing.example.com"}`

func (s *requestStack) testClientSecret(t *testing.T) {
	token := s.Signet(0).ClientCredentials(t, harness.Client{ID: "invoices", Secret: s.secrets["invoices"]})
	s.wantToken(t, token, `{"sub": "invoices", "aud": "https://billing.example.com"}`)

	form := url.Values{"grant_type": {"client_credentials"}}
	impostor := harness.Client{ID: "invoices", Secret: s.secrets["shop"]}
	s.Signet(0).Post(t, "/oauth2/token", impostor, form).WantError(t, http.StatusUnauthorized, "invalid_client")
}

func (s *requestStack) testMutualTLS(t *testing.T) {
	const page = "docs/integrate/mtls.md"
	resp := s.curl(t, doctest.Read(t, page).BlockWith(t, "curl ", "https://mtls.tokens.example.com", s.mtlsURL, "curl ", "curl --cacert server-ca.pem "))
	s.wantToken(t, resp.String(t, "access_token"), ordersClaims)
	out := s.term.run(t, doctest.Read(t, page).BlockWith(t, "signet token ", doctest.ExampleIssuer, s.Signet(0).URL, "signet token ", "signet token --ca-cert server-ca.pem "))
	s.wantToken(t, strings.TrimSpace(out), ordersClaims)
}

func (s *requestStack) testLoginService(t *testing.T) {
	login := harness.Client{ID: "login", Secret: s.secrets["login"]}
	session := s.curl(t, doctest.Read(t, "docs/integrate/login.md").BlockWith(t, `"refresh": true`, "SECRET", login.Secret))
	s.wantToken(t, session.String(t, "access_token"), `{"sub": "user:alice", "scope": "orders:read", "tenant": "acme"}`)
	replace := []string{"SECRET", login.Secret, "sgr_...", session.String(t, "refresh_token")}
	if sub := s.curl(t, doctest.Read(t, "docs/integrate/login.md").BlockWith(t, "/oauth2/introspect", replace...)).String(t, "sub"); sub != "user:alice" {
		t.Errorf("introspection: got sub %q, want user:alice", sub)
	}
	resp := s.curl(t, doctest.Read(t, "docs/integrate/login.md").BlockWith(t, `{"refresh_token"`, replace...))
	s.wantToken(t, resp.String(t, "access_token"), `{"sub": "user:alice", "aud": "https://api.example.com", "tenant": "acme"}`)
	s.Signet(0).Refresh(t, login, resp.String(t, "refresh_token")).Want(t, http.StatusOK)
}

func (s *requestStack) testIdentityProvider(t *testing.T) {
	const page = "docs/integrate/identity-providers.md"
	now := time.Now().Unix()
	testutil.WriteIn(t, s.term.dir, "id.jwt", harness.SignJWT(t, s.oktaKey, map[string]any{
		"iss": exampleOkta, "sub": "00u1", "aud": "0oa1portal", "groups": []string{"staff"}, "iat": now, "exp": now + 600,
	}))
	exchange := doctest.Read(t, page).BlockWith(t, "subject_token@id.jwt", "SECRET", s.secrets["portal"])
	s.wantToken(t, s.curl(t, exchange).String(t, "access_token"), doctest.Read(t, page).BlockWith(t, `{"sub": "okta:00u1"`, ", ...", ""))

	session := s.curl(t, strings.TrimSpace(exchange)+" --data requested_token_type=urn:ietf:params:oauth:token-type:refresh_token")
	resp := s.curl(t, doctest.Read(t, page).BlockWith(t, "sgr_...", "SECRET", s.secrets["portal"], "sgr_...", session.String(t, "refresh_token")))
	s.wantToken(t, resp.String(t, "access_token"), `{"sub": "okta:00u1", "amr": ["pwd", "otp"], "groups": ["staff"]}`)

	// The issue grant must not let the portal choose a user.
	portal := harness.Client{ID: "portal", Secret: s.secrets["portal"]}
	s.Signet(0).PostJSON(t, "/v1/tokens", portal, map[string]string{"subject": "okta:00u1"}).Want(t, http.StatusForbidden)
}

func (s *requestStack) testTokenExchange(t *testing.T) {
	access, _ := s.Signet(0).StartSession(t, s.Demo, "user:bob")
	testutil.WriteIn(t, s.term.dir, "user.jwt", access)
	resp := s.curl(t, doctest.Read(t, "docs/integrate/token-exchange.md").BlockWith(t, "subject_token@user.jwt", "SECRET", s.secrets["shop"]))
	s.wantToken(t, resp.String(t, "access_token"), doctest.Read(t, "docs/integrate/token-exchange.md").BlockWith(t, `"user:bob"`, ", ...", ""))
}

// testMCPServer sends the request of the official MCP SDKs, which name the server's whole URL
// and its scopes.
func (s *requestStack) testMCPServer(t *testing.T) {
	const server, scope = "https://mcp.example.com/mcp", "mcp:read"
	form := url.Values{"grant_type": {"client_credentials"}, "resource": {server}, "scope": {scope}}
	resp := s.Signet(0).Post(t, "/oauth2/token", harness.Client{ID: "agent", Secret: s.secrets["agent"]}, form).Want(t, http.StatusOK)
	if claims := harness.Claims(t, resp.String(t, "access_token")); claims["aud"] != server || claims["scope"] != scope {
		t.Errorf("got claims %v, want the scope %s at %s", claims, scope, server)
	}
}

// testAgent issues a token for the assistant client, which then exchanges the token as
// described in docs/integrate/token-exchange.md.
func (s *requestStack) testAgent(t *testing.T) {
	const (
		page    = "docs/integrate/token-exchange.md"
		details = `[{"type": "vault:path_access", "path": "secret/data/shared/foo", "capabilities": ["read"]}]`
	)
	token := s.curl(t, doctest.Read(t, page).BlockWith(t, "login:SECRET", "login:SECRET", "agent-login:"+s.secrets["agent-login"])).String(t, "access_token")
	s.wantToken(t, token, `{"sub": "user:danielle", "aud": "https://agent.example.com", "authorization_details": `+details+"}")

	exchange := doctest.Read(t, page).BlockWith(t, "subject_token@user.jwt",
		"shop:SECRET", "assistant:"+s.secrets["assistant"], "user.jwt", testutil.TempFile(t, "user.jwt", token), billingAudience, "https://vault.example.com")
	resp := s.curl(t, strings.TrimSpace(exchange)+" "+doctest.Read(t, "docs/reference/api.md").BlockWith(t, "'authorization_details="))
	s.wantToken(t, resp.String(t, "access_token"), doctest.Read(t, page).BlockWith(t, `"client_id": "assistant"`, "[...]", details))
	if resp.JSON["authorization_details"] == nil {
		t.Error("the response does not include the requested authorization_details")
	}
}
