package clouds

import (
	"crypto/rand"
	"crypto/rsa"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bradleyfalzon/ghinstallation/v2"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	jwt4 "github.com/golang-jwt/jwt/v4"

	"signet/integration/harness"
)

// extraProfiles extends the JWT profiles in docs/integrate/third-parties.md. GitHub rejects JWTs
// from the "too-long" profile, because a GitHub App's JWT may be valid for at most 10
// minutes.
const extraProfiles = `  - {name: too-long, key: github-app, imported: true, algorithm: RS256, ttl: 11m, claims: {iss: ` + gitHubAppClientID + `}}
  - {name: billing, key: billing, ttl: 1m, claims: {iss: billing, sub: billing, aud: "` + issuer + `"}}
`

const (
	gitHubAppClientID = "Iv23liABC"
	gitHubToken       = "ghs_test_token" // what the fake GitHub returns for a valid JWT
)

// TestThirdPartyJWTs checks that GitHub and an OAuth token endpoint accept JWTs that are
// signed with keys held in Vault. The JWTs for GitHub use an imported GitHub App key, and
// those for the token endpoint use a key that `signet vault init` created. The test also
// runs the commands in docs/integrate/third-parties.md and docs/integrate/getting-tokens.md.
func TestThirdPartyJWTs(t *testing.T) {
	appKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	s := newPrivateStack(t, harness.Options{
		EditConfig: func(config string) string {
			return config + "jwts:\n" + docsCode(t, "integrate/third-parties", "Define a JWT profile", "\njwts:\n") + extraProfiles
		},
		Clients: `  - {id: release, jwts: [release-bot, too-long, billing], assertions: [{issuer: prod-cluster, subject: "system:serviceaccount:shop:release"}]}
  - {id: invoices, grants: [client_credentials], audiences: ["https://billing.example.com"], assertions: [{issuer: prod-cluster, subject: "system:serviceaccount:shop:invoices"}]}
`,
		BeforeServe: func(s *harness.Stack) {
			s.Vault.Import(t, "github-app", "rsa-2048", appKey)
			registerKey(t, s, "billing")
		},
	})
	net := newFakeInternet(s.publicDir)
	net.serveGitHub(t, &appKey.PublicKey)

	t.Run("ghinstallation", func(t *testing.T) {
		if token, err := installationToken(t, net, s.startJWTAgent(t, "release-bot")); err != nil || token != gitHubToken {
			t.Errorf("got installation token %q, %v; want %q", token, err, gitHubToken)
		}
		if token, err := installationToken(t, net, s.startJWTAgent(t, "too-long")); err == nil {
			t.Errorf("GitHub issued %q for an 11-minute JWT", token)
		}
	})
	t.Run("documented commands", func(t *testing.T) {
		harness.NeedProgram(t, "curl", "curl")
		// The commands use curl, so the fake GitHub needs a real listener.
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Host = "api.github.com"
			net.ServeHTTP(w, r)
		}))
		defer server.Close()
		gitHubCommands := docsCode(t, "integrate/third-parties", "Request a JWT", "")
		gitHubCommands = strings.ReplaceAll(gitHubCommands, "https://api.github.com", server.URL)
		if out := s.runCommands(t, "release", gitHubCommands); !strings.Contains(out, gitHubToken) {
			t.Errorf("GitHub App commands printed %s, want the token %s", out, gitHubToken)
		}
		accessTokenCommands := docsCode(t, "integrate/workloads", "Authenticate a workload", "")
		if out := s.runCommands(t, "invoices", accessTokenCommands); !strings.Contains(out, `"access_token"`) {
			t.Errorf("access token command printed %s, want an access token", out)
		}
		s.startTokenAgent(t, "invoices", docsCode(t, "integrate/getting-tokens", "Keep a token in a file", "signet token "))
	})
	t.Run("private_key_jwt", func(t *testing.T) { s.testClientAssertion(t, s.startJWTAgent(t, "billing")) })
}

// startJWTAgent runs `signet token` for a JWT profile and returns the path of the token
// file. The uppercase flag values are placeholders that startTokenAgent replaces.
func (s *privateStack) startJWTAgent(t *testing.T, profile string) (path string) {
	t.Helper()
	return s.startTokenAgent(t, "release", "--issuer ISSUER --assertion-file FILE --out FILE --jwt "+profile)
}

// testClientAssertion reads the "billing" JWT from file and sends it to Signet's own token
// endpoint as a private_key_jwt client assertion. The JWT authenticates the client that
// registerKey added.
func (s *privateStack) testClientAssertion(t *testing.T, file string) {
	t.Helper()
	assertion, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	form := url.Values{
		"grant_type":            {"client_credentials"},
		"client_assertion":      {string(assertion)},
		"client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"},
	}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.Signet(0).URL+"/oauth2/token", strings.NewReader(form.Encode()))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := s.Signet(0).Send(request)
	if err != nil {
		t.Fatal(err)
	}
	if resp.Status != http.StatusOK {
		t.Errorf("got status %d, want 200: %s", resp.Status, resp.Body)
	}
}

// runCommands runs shell commands from the documentation as the given service account and
// returns their output. It first substitutes the test's URLs and paths into the commands.
func (s *privateStack) runCommands(t *testing.T, serviceAccount, commands string) string {
	t.Helper()
	script := strings.NewReplacer(
		"signet token", s.Binary+" token",
		issuer, s.Signet(0).URL,
		"/var/run/secrets/signet/token", s.newServiceAccountToken(t, serviceAccount),
	).Replace(commands)
	out, err := exec.CommandContext(t.Context(), "sh", "-euc", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

// installationToken uses ghinstallation to exchange the JWT in jwtFile for an installation
// token.
func installationToken(t *testing.T, net fakeInternet, jwtFile string) (string, error) {
	t.Helper()
	const appID, installationID = 1, 42
	app, err := ghinstallation.NewAppsTransportWithOptions(net, appID, ghinstallation.WithSigner(fileSigner(jwtFile)))
	if err != nil {
		t.Fatal(err)
	}
	return ghinstallation.NewFromAppsTransport(app, installationID).Token(t.Context())
}

// A fileSigner is the path of a file that holds a JWT signed by Signet. It lets
// ghinstallation authenticate without the GitHub App's private key.
type fileSigner string

// Sign implements [ghinstallation.Signer]. It returns the JWT in the file. The requested
// claims are ignored, because Signet's configuration determines the claims.
func (file fileSigner) Sign(jwt4.Claims) (string, error) {
	text, err := os.ReadFile(string(file))
	return string(text), err
}

// serveGitHub registers a fake of GitHub's installation token endpoint.
func (net fakeInternet) serveGitHub(t *testing.T, appKey *rsa.PublicKey) {
	t.Helper()
	net.HandleFunc("POST api.github.com/app/installations/42/access_tokens", func(w http.ResponseWriter, r *http.Request) {
		token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
		if err := checkAppJWT(token, appKey); err != nil {
			respond(t, w, http.StatusUnauthorized, "application/json", fmt.Sprintf(`{"message": %q}`, err))
			return
		}
		respond(t, w, http.StatusCreated, "application/json", `{"token": "`+gitHubToken+`", "expires_at": "2100-01-01T00:00:00Z"}`)
	})
}

// checkAppJWT validates a GitHub App's JWT according to
// https://docs.github.com/apps/creating-github-apps/authenticating-with-a-github-app/generating-a-json-web-token-jwt-for-a-github-app
func checkAppJWT(token string, appKey *rsa.PublicKey) error {
	parsed, err := jwt.ParseSigned(token, []jose.SignatureAlgorithm{jose.RS256})
	if err != nil {
		return err
	}
	var claims jwt.Claims
	if err := parsed.Claims(appKey, &claims); err != nil {
		return err
	}
	if claims.Issuer != gitHubAppClientID {
		return fmt.Errorf("iss is %q, want %q", claims.Issuer, gitHubAppClientID)
	}
	now := time.Now()
	if issuedAt := claims.IssuedAt.Time(); issuedAt.After(now) {
		return fmt.Errorf("iat is in the future: %v", issuedAt)
	}
	if expiry := claims.Expiry.Time(); expiry.Before(now) || expiry.After(now.Add(10*time.Minute)) {
		return fmt.Errorf("exp is not within the next 10 minutes: %v", expiry)
	}
	return nil
}

// registerKey adds a client to clients.yaml. The client authenticates with the named
// transit key, which `signet vault init` created, and uses the key's name as its ID.
func registerKey(t *testing.T, s *harness.Stack, name string) {
	t.Helper()
	versions, _ := s.Vault.Must(t, http.MethodGet, "transit/keys/"+name, nil)["keys"].(map[string]any)
	first, _ := versions["1"].(map[string]any)
	publicKey, _ := first["public_key"].(string)
	dir := filepath.Dir(s.CredentialsDir)
	if err := os.WriteFile(filepath.Join(dir, name+".pub.pem"), []byte(publicKey), 0o600); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "clients.yaml")
	old, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	entry := "  - {id: " + name + ", keys: {file: " + name + ".pub.pem}, grants: [client_credentials], audiences: [\"https://ledger.example.com\"]}\n"
	text := strings.Replace(string(old), "clients:\n", "clients:\n"+entry, 1)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
