package vaultinittest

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
	"signet/integration"
	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/vaultapi"
)

// suite has a Vault that vaultinit has prepared, and a token of each role.
type suite struct {
	vault *integration.Vault
	dir   string // the directory with the credentials of issuer and keeper

	root, issuer, keeper, auditor string // tokens
}

// victim is the ring in the requests that Vault refuses to the issuer. Root sends the same requests, which may
// make the ring unusable. So no other test signs with it.
const victim = "policy-victim"

// macKey is the key behind refresh tokens.
const macKey = "policy-refresh"

// ringOf returns the name of the ring with that algorithm. A ring is a transit key that signs tokens.
func ringOf(alg signer.Algorithm) string { return "policy-" + strings.ToLower(string(alg)) }

// rings returns the ring victim, and one ring for each algorithm.
func rings() []vaultkeys.RingConfig {
	// This is no policy of Vault: it says when the versions of a ring sign. The times do not matter here,
	// because the first version of a ring signs at once.
	policy := lifecycle.Policy{
		PublishDelay: time.Hour, MaxTTL: time.Hour, RotationPeriod: 24 * time.Hour, RetireMargin: time.Minute,
		RefreshInterval: 10 * time.Second, ClockSkew: 5 * time.Second,
	}
	out := []vaultkeys.RingConfig{{Name: victim, Algorithm: signer.ES256, Policy: policy}}
	for _, alg := range signer.Algorithms() {
		out = append(out, vaultkeys.RingConfig{Name: ringOf(alg), Algorithm: alg, Policy: policy})
	}
	return out
}

// Run prepares a Vault with vaultinit, which fills it with keys. Then it checks the policies, with tokens of
// the roles that vaultinit has made.
func Run(t *testing.T, vault *integration.Vault) {
	s := &suite{vault: vault, root: vault.RootToken, dir: t.TempDir()}
	s.init(t)
	s.issuer = s.login(t, "issuer")
	s.keeper = s.login(t, "keeper")
	s.auditor = s.createToken(t, "signet-auditor")

	t.Run("AgainChangesNothing", s.testSecondRun)
	t.Run("Tokens", s.testTokens)
	t.Run("Issuer", func(t *testing.T) {
		t.Run("Signs", s.testIssuerSigns)
		t.Run("Derives", s.testIssuerDerives)
		t.Run("Refused", s.testIssuerRefused)
	})
	t.Run("Keeper", s.testKeeper)
	t.Run("Auditor", s.testAuditor)
}

func (s *suite) config(t *testing.T, out io.Writer) vaultinit.Config {
	t.Helper()
	return vaultinit.Config{
		Conn: s.conn(t, s.root), Rings: rings(), MACKey: macKey, Out: out,
		CredentialsDir: filepath.Join(s.dir, "issuer"), KeeperCredentialsDir: filepath.Join(s.dir, "keeper"),
	}
}

// init runs vaultinit, and enables an audit device.
func (s *suite) init(t *testing.T) {
	t.Helper()
	var out strings.Builder
	if err := vaultinit.Run(t.Context(), s.config(t, &out)); err != nil {
		t.Fatalf("vault init: %v\n%s", err, out.String())
	}
	// testAuditor asks for hashes of the device "file". Its log is discarded. On a shared Vault
	// another test may have enabled it already.
	status, body := s.vault.Do(t, s.root, http.MethodPut, "sys/audit/file", map[string]any{
		"type": "file", "options": map[string]string{"file_path": "discard"},
	})
	if status/100 != 2 && !strings.Contains(strings.Join(messages(body), " "), "already in use") {
		t.Fatalf("enabling the audit device: %d %v", status, body)
	}
}

// conn returns a connection of Signet's own client with that token.
func (s *suite) conn(t *testing.T, token string) *vaultapi.Conn {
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

// login logs in with the credential files in a directory, as Signet does, and returns the token.
func (s *suite) login(t *testing.T, dir string) string {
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

// createToken returns a token with that policy alone, as a person's login would give it.
func (s *suite) createToken(t *testing.T, policy string) string {
	t.Helper()
	_, body := s.vault.Do(t, s.root, http.MethodPost, "auth/token/create", map[string]any{"policies": []string{policy}, "no_default_policy": true})
	auth, _ := body["auth"].(map[string]any)
	token, ok := auth["client_token"].(string)
	if !ok {
		t.Fatalf("creating a token: %v", body)
	}
	return token
}

// testSecondRun runs vaultinit again. It must report everything as present, and add no key
// version.
func (s *suite) testSecondRun(t *testing.T) {
	before := s.versions(t)
	var out strings.Builder
	cfg := s.config(t, &out)
	cfg.CredentialsDir = ""
	cfg.KeeperCredentialsDir = ""
	if err := vaultinit.Run(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(out.String()) {
		for _, changed := range []string{"made ", "changed ", "written "} {
			if strings.HasPrefix(line, changed) {
				t.Errorf("the second run: %s", line)
			}
		}
	}
	// Besides the rings: the engine, the key behind refresh tokens, four policies, AppRole and
	// two roles.
	want := len(rings()) + 9
	if n := strings.Count(out.String(), "present "); n != want {
		t.Errorf("%d things are present, want %d:\n%s", n, want, out.String())
	}
	if after := s.versions(t); !slices.Equal(before, after) {
		t.Errorf("versions %v became %v", before, after)
	}
}

// versions returns the latest version of each ring.
func (s *suite) versions(t *testing.T) []float64 {
	t.Helper()
	var out []float64
	for _, r := range rings() {
		data := s.mustDo(t, s.root, http.MethodGet, "transit/keys/"+r.Name, nil)
		latest, ok := data["latest_version"].(float64)
		if !ok {
			t.Fatalf("%s has no latest_version: %v", r.Name, data)
		}
		out = append(out, latest)
	}
	return out
}

// mustDo sends a request that must succeed, and returns the data of the answer; nil = the answer
// has none.
func (s *suite) mustDo(t *testing.T, token, method, path string, body any) map[string]any {
	t.Helper()
	status, out := s.vault.Do(t, token, method, path, body)
	if status/100 != 2 {
		t.Fatalf("%s %s: %d %v", method, path, status, messages(out))
	}
	data, _ := out["data"].(map[string]any) // a 204 has none
	return data
}

// wantRefused sends a request that Vault's policy must refuse. A 403 because of an invalid token
// does not count.
func (s *suite) wantRefused(t *testing.T, token, method, path string, body any) {
	t.Helper()
	status, out := s.vault.Do(t, token, method, path, body)
	text := strings.Join(messages(out), " ")
	refusedByPolicy := strings.Contains(text, "permission denied") && !strings.Contains(text, "invalid token")
	if status != http.StatusForbidden || !refusedByPolicy {
		t.Errorf("%s %s %v: %d %q, want 403 by policy", method, path, body, status, text)
	}
}

// messages returns the errors in an answer of Vault's.
func messages(body map[string]any) []string {
	var out []string
	list, _ := body["errors"].([]any)
	for _, m := range list {
		if text, ok := m.(string); ok {
			out = append(out, text)
		}
	}
	return out
}
