package vault_test

import (
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/admin/vaultinit"
	"signet/integration/harness"
	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultspec"
)

// A policySuite holds a Vault that vaultinit has initialized, and a token for each role.
type policySuite struct {
	vault *harness.Vault
	dir   string // directory for the issuer and keeper credentials

	root, issuer, keeper, auditor string // tokens
}

// scratchRing is the key ring on which the tests try administrative requests. They repeat
// those requests as root, which can leave the ring unusable, so no test signs with it.
const scratchRing = "policy-scratch"

// macKey is the name of the refresh token MAC key.
const macKey = "policy-refresh"

// ringName returns the name of the ring for alg.
func ringName(alg signer.Algorithm) string { return "policy-" + strings.ToLower(string(alg)) }

// communityAlgorithms returns the algorithms that Vault Community has.
func communityAlgorithms() []signer.Algorithm {
	return slices.DeleteFunc(signer.Algorithms(), signer.Algorithm.PostQuantum)
}

// ringConfigs returns the configurations of scratchRing and of one ring per algorithm.
func ringConfigs() []vaultkeys.RingConfig {
	// The lifecycle times are arbitrary, because a ring's first version signs immediately.
	policy := lifecycle.Policy{
		PublishDelay: time.Hour, MaxTTL: time.Hour, RotationPeriod: 24 * time.Hour, RetireMargin: time.Minute,
		RefreshInterval: 10 * time.Second, ClockSkew: 5 * time.Second,
	}
	out := []vaultkeys.RingConfig{{Name: scratchRing, Algorithm: signer.ES256, Policy: policy}}
	for _, alg := range communityAlgorithms() {
		out = append(out, vaultkeys.RingConfig{Name: ringName(alg), Algorithm: alg, Policy: policy})
	}
	return out
}

// TestPolicies initializes a Vault with vaultinit, and then checks that each role's policy
// allows every request that Signet needs and denies the rest.
//
// A denial proves little if the request is also malformed. Each denied request is therefore
// followed by a control request that must succeed. The control is the same request, either
// with allowed parameters or with the root token.
func TestPolicies(t *testing.T) {
	t.Parallel()
	vault := harness.NewVault(t)
	s := &policySuite{vault: vault, root: vault.RootToken, dir: t.TempDir()}
	s.initVault(t)
	s.issuer = s.login(t, "issuer")
	s.keeper = s.login(t, "keeper")
	s.auditor = s.createToken(t, "signet-auditor")

	t.Run("Idempotent", s.testSecondRun)
	t.Run("Tokens", s.testTokens)
	t.Run("Issuer", func(t *testing.T) {
		t.Run("Signs", s.testIssuerSigns)
		t.Run("DerivesSecret", s.testIssuerDerivesSecret)
		t.Run("Denied", s.testIssuerDenied)
	})
	t.Run("Keeper", s.testKeeper)
	t.Run("Auditor", s.testAuditor)
}

func (s *policySuite) config(t *testing.T, out io.Writer) vaultinit.Config {
	t.Helper()
	return vaultinit.Config{
		Conn: s.newConn(t, s.root), Spec: vaultspec.Spec{Rings: ringConfigs(), MACKey: macKey}, Out: out,
		CredentialsDir: filepath.Join(s.dir, "issuer"), KeeperCredentialsDir: filepath.Join(s.dir, "keeper"),
	}
}

// initVault runs vaultinit and enables an audit device.
func (s *policySuite) initVault(t *testing.T) {
	t.Helper()
	var out strings.Builder
	if err := vaultinit.Run(t.Context(), s.config(t, &out)); err != nil {
		t.Fatalf("vault init: %v\n%s", err, out.String())
	}
	// testAuditor needs a device named "file". On a shared Vault, it may already be enabled.
	status, body := s.vault.Do(t, s.root, http.MethodPut, "sys/audit/file", map[string]any{
		"type": "file", "options": map[string]string{"file_path": "discard"},
	})
	if status/100 != 2 && !strings.Contains(strings.Join(errorMessages(body), " "), "already in use") {
		t.Fatalf("enabling the audit device: %d %v", status, body)
	}
}

// newConn returns a vaultapi.Conn that uses token.
func (s *policySuite) newConn(t *testing.T, token string) *vaultapi.Conn {
	t.Helper()
	c, err := vaultapi.New(vaultapi.Config{
		Address: s.vault.Addr, Credentials: vaultapi.Token(func() (string, error) { return token, nil }),
		Timeout: 30 * time.Second, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// login logs in to Vault as Signet does, and returns the token. It reads the credentials
// from the given subdirectory of s.dir.
func (s *policySuite) login(t *testing.T, dir string) string {
	t.Helper()
	read := func(name string) string {
		raw, err := os.ReadFile(filepath.Join(s.dir, dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(raw))
	}
	return s.vault.Login(t, read("role_id"), read("secret_id"))
}

// createToken returns a token that has only the given policy, like the token that an
// operator would get by logging in.
func (s *policySuite) createToken(t *testing.T, policy string) string {
	t.Helper()
	_, body := s.vault.Do(t, s.root, http.MethodPost, "auth/token/create", map[string]any{"policies": []string{policy}, "no_default_policy": true})
	auth, _ := body["auth"].(map[string]any)
	token, ok := auth["client_token"].(string)
	if !ok {
		t.Fatalf("creating a token: %v", body)
	}
	return token
}

// testSecondRun checks that a second run of vaultinit reports every resource as present and
// does not add any key versions.
func (s *policySuite) testSecondRun(t *testing.T) {
	before := s.latestVersions(t)
	var out strings.Builder
	cfg := s.config(t, &out)
	cfg.CredentialsDir = ""
	cfg.KeeperCredentialsDir = ""

	if err := vaultinit.Run(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(out.String()) {
		for _, prefix := range []string{"created ", "changed ", "written "} {
			if strings.HasPrefix(line, prefix) {
				t.Errorf("second run changed something: %s", line)
			}
		}
	}

	// The resources besides the rings are the transit engine, the KV engine and its settings, the
	// MAC key, four policies, the AppRole auth method and two roles.
	want := len(ringConfigs()) + 11
	if n := strings.Count(out.String(), "present "); n != want {
		t.Errorf("got %d resources present, want %d:\n%s", n, want, out.String())
	}
	if after := s.latestVersions(t); !slices.Equal(before, after) {
		t.Errorf("versions changed from %v to %v", before, after)
	}
}

// latestVersions returns the latest version of each ring.
func (s *policySuite) latestVersions(t *testing.T) []float64 {
	t.Helper()
	var out []float64
	for _, r := range ringConfigs() {
		data := s.mustDo(t, s.root, http.MethodGet, "transit/keys/"+r.Name, nil)
		latest, ok := data["latest_version"].(float64)
		if !ok {
			t.Fatalf("%s has no latest_version: %v", r.Name, data)
		}
		out = append(out, latest)
	}
	return out
}

// mustDo sends a request that must succeed and returns the response's data, if any.
func (s *policySuite) mustDo(t *testing.T, token, method, path string, body any) map[string]any {
	t.Helper()
	status, out := s.vault.Do(t, token, method, path, body)
	if status/100 != 2 {
		t.Fatalf("%s %s: %d %v", method, path, status, errorMessages(out))
	}
	data, _ := out["data"].(map[string]any) // nil for a 204 response
	return data
}

// wantDenied asserts that a request is denied by the token's policy. A 403 caused by an
// invalid token fails the assertion.
func (s *policySuite) wantDenied(t *testing.T, token, method, path string, body any) {
	t.Helper()
	status, out := s.vault.Do(t, token, method, path, body)
	text := strings.Join(errorMessages(out), " ")
	deniedByPolicy := strings.Contains(text, "permission denied") && !strings.Contains(text, "invalid token")
	if status != http.StatusForbidden || !deniedByPolicy {
		t.Errorf("%s %s %v: got %d %q, want a 403 policy denial", method, path, body, status, text)
	}
}

// errorMessages returns the errors in a Vault response.
func errorMessages(body map[string]any) []string {
	var out []string
	list, _ := body["errors"].([]any)
	for _, m := range list {
		if text, ok := m.(string); ok {
			out = append(out, text)
		}
	}
	return out
}
