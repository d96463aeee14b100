package vault_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/vaultkeys/vaultapi"
)

// TestVaultConnectionConforms tests how vaultapi.Conn handles logins, leases and errors with
// a real Vault. The unit tests in vaultapi use a fake to cover hour-long leases, as well as
// responses that a real Vault does not produce on demand. Each check creates its own mounts
// and policies, so other tests may share the server.
func TestVaultConnectionConforms(t *testing.T) {
	t.Parallel()
	vault := harness.NewVault(t)
	t.Run("Unsealed", func(t *testing.T) {
		// These checks spend nearly all their time waiting, so they run together instead of
		// each occupying one of the -parallel slots.
		var waiting sync.WaitGroup
		for name, check := range waitingChecks {
			waiting.Go(func() { t.Run(name, func(t *testing.T) { check(t, newConnSuite(t, vault)) }) })
		}
		defer waiting.Wait()
		for _, group := range []map[string]func(*testing.T, *connSuite){loginChecks, requestChecks} {
			for name, check := range group {
				t.Run(name, func(t *testing.T) { check(t, newConnSuite(t, vault)) })
			}
		}
	})
	// Never seal an external Vault, which may have other users.
	if harness.CurrentBackend(t) != harness.External {
		t.Run("Sealed", func(t *testing.T) { testSealed(t, newConnSuite(t, vault)) })
	}
}

// A connSuite holds the Vault resources for one check: a KV engine, an AppRole auth method and
// a policy. All three have the same random name.
type connSuite struct {
	vault *harness.Vault
	name  string

	mu      sync.Mutex
	secrets []string // see markSecret
}

func newConnSuite(t *testing.T, vault *harness.Vault) *connSuite {
	t.Helper()
	suffix := make([]byte, 6)
	if _, err := rand.Read(suffix); err != nil {
		t.Fatal(err)
	}
	s := &connSuite{vault: vault, name: "vaultapi-" + hex.EncodeToString(suffix)}
	s.callAsRoot(t, http.MethodPost, "sys/mounts/"+s.name, map[string]any{"type": "kv", "options": map[string]string{"version": "1"}})
	s.callAsRoot(t, http.MethodPost, "sys/auth/"+s.name, map[string]any{"type": "approle"})
	s.callAsRoot(t, http.MethodPost, "sys/policies/acl/"+s.name, map[string]any{"policy": strings.ReplaceAll(connPolicy, "NAME", s.name)})
	s.callAsRoot(t, http.MethodPost, s.allowedPath(), map[string]any{"value": "x"})
	t.Cleanup(func() {
		s.callAsRoot(t, http.MethodDelete, "sys/mounts/"+s.name, nil)
		s.callAsRoot(t, http.MethodDelete, "sys/auth/"+s.name, nil)
		s.callAsRoot(t, http.MethodDelete, "sys/policies/acl/"+s.name, nil)
	})
	return s
}

// connPolicy is attached to the tokens under test. NAME is replaced with the suite's
// name. Without the rule for NAME-is-not-mounted, Vault would return 403 for that path
// instead of 404.
const connPolicy = `
path "NAME/*" { capabilities = ["create", "read", "update", "delete"] }
path "NAME-transit/*" { capabilities = ["update", "delete"] }
path "NAME/denied" { capabilities = ["deny"] }
path "NAME-is-not-mounted/*" { capabilities = ["read"] }
path "auth/token/lookup-self" { capabilities = ["read"] }
path "auth/token/renew-self" { capabilities = ["update"] }
path "auth/token/revoke-self" { capabilities = ["update"] }
`

// allowedPath returns an existing path that the policy allows.
func (s *connSuite) allowedPath() string { return s.name + "/good" }

type vaultResponse struct {
	status int
	Data   map[string]any `json:"data"`
	Auth   struct {
		ClientToken string `json:"client_token"`
		Accessor    string `json:"accessor"`
	} `json:"auth"`
	Wrap struct {
		Token string `json:"token"`
	} `json:"wrap_info"`
}

// call sends a request directly with net/http, so that test setup does not depend on the
// package under test. The header arguments are name-value pairs.
func (s *connSuite) call(t *testing.T, token, method, path string, body any, header ...string) vaultResponse {
	t.Helper()
	var in io.Reader = http.NoBody
	if body != nil {
		text, err := json.Marshal(body)
		if err != nil {
			t.Fatal(err)
		}
		in = bytes.NewReader(text)
	}

	// Cleanup functions call this method after t.Context() has been canceled.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), 30*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, s.vault.Addr+"/v1/"+path, in)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("X-Vault-Token", token)
	req.Header.Set("X-Vault-Request", "true")
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()

	out := vaultResponse{status: resp.StatusCode}
	if err := json.NewDecoder(resp.Body).Decode(&out); err != nil && resp.StatusCode != http.StatusNoContent {
		t.Fatalf("%s %s: %v", method, path, err)
	}
	return out
}

// callAsRoot sends a request with the root token. It fails the test if the request fails.
func (s *connSuite) callAsRoot(t *testing.T, method, path string, body any) vaultResponse {
	t.Helper()
	out := s.call(t, s.vault.RootToken, method, path, body)
	if out.status/100 != 2 {
		t.Fatalf("%s %s: status %d", method, path, out.status)
	}
	return out
}

// newToken creates a token with the suite's policy. Any entries in fields are added to the
// request.
func (s *connSuite) newToken(t *testing.T, fields map[string]any) (token, accessor string) {
	t.Helper()
	in := map[string]any{"policies": []string{s.name}, "no_default_policy": true, "ttl": "1h"}
	maps.Copy(in, fields)
	out := s.callAsRoot(t, http.MethodPost, "auth/token/create", in)
	return s.markSecret(out.Auth.ClientToken), out.Auth.Accessor
}

// callWrapped sends a request with response wrapping and returns the wrapping token.
func (s *connSuite) callWrapped(t *testing.T, path string, body any) string {
	t.Helper()
	return s.markSecret(s.call(t, s.vault.RootToken, http.MethodPost, path, body, "X-Vault-Wrap-TTL", "5m").Wrap.Token)
}

// revoke revokes c's token.
func (s *connSuite) revoke(t *testing.T, c *testConn) {
	t.Helper()
	s.callAsRoot(t, http.MethodPost, "auth/token/revoke-accessor", map[string]any{"accessor": c.accessor(t)})
}

// newRole creates an AppRole with the suite's policy and returns its credentials. Any
// entries in fields are added to the request.
func (s *connSuite) newRole(t *testing.T, fields map[string]any) (roleID, secretID string) {
	t.Helper()
	in := map[string]any{"token_policies": []string{s.name}, "token_no_default_policy": true, "token_ttl": "1h"}
	maps.Copy(in, fields)
	path := "auth/" + s.name + "/role/app"
	s.callAsRoot(t, http.MethodPost, path, in)
	roleID, _ = s.callAsRoot(t, http.MethodGet, path+"/role-id", nil).Data["role_id"].(string)
	secretID, _ = s.callAsRoot(t, http.MethodPost, path+"/secret-id", nil).Data["secret_id"].(string)
	return s.markSecret(roleID), s.markSecret(secretID)
}

func (s *connSuite) appRole(roleID string, secretID func() (string, error)) vaultapi.Credentials {
	return vaultapi.AppRole(vaultapi.AppRoleConfig{Mount: s.name, RoleID: staticSource(roleID), SecretID: secretID})
}

// markSecret registers a string that must not appear in logs or errors, and returns it.
func (s *connSuite) markSecret(secret string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.secrets = append(s.secrets, secret)
	return secret
}

// wantNoSecret asserts that text does not contain any secret registered with markSecret.
// The source argument describes the text in the failure message.
func (s *connSuite) wantNoSecret(t *testing.T, source, text string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, secret := range s.secrets {
		if secret == "" {
			t.Fatal("Vault returned an empty secret")
		}
		if strings.Contains(text, secret) {
			t.Errorf("%s contains a secret", source) // omit the secret to keep it out of the test log
		}
	}
}
