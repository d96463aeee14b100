package vault_test

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
)

var loginChecks = map[string]func(*testing.T, *connSuite){
	"TokenLogin":              testTokenLogin,
	"TokenFileLogin":          testTokenFileLogin,
	"AppRoleLogin":            testAppRoleLogin,
	"CorrectedSecretID":       testCorrectedSecretID,
	"RejectedToken":           testRejectedToken,
	"WrappingToken":           testWrappingToken,
	"SuppliedTokenNotRevoked": testSuppliedTokenNotRevoked,
}

func testTokenLogin(t *testing.T, s *connSuite) {
	token, _ := s.newToken(t, nil)
	c := s.connect(t, vaultapi.Token(staticSource(token)))
	c.wantLogins(t, 1)
}

// testTokenFileLogin atomically replaces the token file. The Conn must switch to the new token
// even though the old one still works.
func testTokenFileLogin(t *testing.T, s *connSuite) {
	first, firstAccessor := s.newToken(t, nil)
	second, secondAccessor := s.newToken(t, nil)
	path := filepath.Join(t.TempDir(), "token")

	put := func(text string) {
		t.Helper()
		if err := os.WriteFile(path+".tmp", []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(path+".tmp", path); err != nil {
			t.Fatal(err)
		}
	}

	put(first)
	c := s.connect(t, vaultapi.TokenFile(path))
	c.run(t)
	c.wantLogins(t, 1)
	if c.accessor(t) != firstAccessor {
		t.Fatal("the token from the file is not in use")
	}

	put(second)
	testutil.PollUntil(t, 10*time.Second, "the new token is in use", func() bool {
		c.mustRead(t)
		return c.Logins() == 2
	})
	if c.accessor(t) != secondAccessor {
		t.Fatal("the new token is not in use")
	}
}

func testAppRoleLogin(t *testing.T, s *connSuite) {
	roleID, secretID := s.newRole(t, nil)
	c := s.connect(t, s.appRole(roleID, staticSource(secretID)))
	c.wantLogins(t, 1)
}

// testSharedLogin checks that 64 concurrent requests share one login, both initially and after
// the token is revoked.
func testSharedLogin(t *testing.T, s *connSuite) {
	roleID, secretID := s.newRole(t, nil)
	c := s.connect(t, s.appRole(roleID, staticSource(secretID)))
	for round := range 2 {
		var requests sync.WaitGroup
		for range 64 {
			requests.Go(func() {
				if err := c.read(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		requests.Wait()
		c.wantLogins(t, uint64(round)+1)
		s.revoke(t, c)
	}
}

// testCorrectedSecretID starts with an incorrect SecretID, which the Conn must report to
// callers as a Vault outage. It then checks that the Conn recovers once the SecretID is
// corrected.
func testCorrectedSecretID(t *testing.T, s *connSuite) {
	roleID, validSecretID := s.newRole(t, nil)
	var secret atomic.Value
	secret.Store(s.markSecret("00000000-0000-0000-0000-000000000000"))
	c := s.connect(t, s.appRole(roleID, func() (string, error) {
		text, _ := secret.Load().(string)
		return text, nil
	}))
	c.run(t)
	for range 20 {
		err := c.read(t.Context())
		if !errors.Is(err, vaultapi.ErrLogin) {
			t.Fatalf("with an incorrect SecretID: got %v, want ErrLogin", err)
		}
		expect.Equal(t, "is ErrUnavailable", errors.Is(err, vaultapi.ErrUnavailable), true)
		expect.Equal(t, "is ErrBadRequest", errors.Is(err, vaultapi.ErrBadRequest), false)
		s.wantNoSecret(t, "an error", err.Error())
	}
	secret.Store(validSecretID)
	testutil.PollUntil(t, 10*time.Second, "the corrected SecretID is used", func() bool { return c.read(t.Context()) == nil })
	c.wantLogins(t, 1)
}

// testRejectedToken checks the error for a supplied token that has been revoked.
func testRejectedToken(t *testing.T, s *connSuite) {
	token, accessor := s.newToken(t, nil)
	s.callAsRoot(t, http.MethodPost, "auth/token/revoke-accessor", map[string]any{"accessor": accessor})
	c := s.connect(t, vaultapi.Token(staticSource(token)))
	err := c.read(t.Context())
	want, wantLogins := vaultapi.ErrLogin, uint64(0)
	if harness.OpenBao {
		// OpenBao responds as it does to a valid token that may not look itself up, so the
		// Conn adopts the token with a warning, and the request itself is denied.
		want, wantLogins = vaultapi.ErrPermissionDenied, 1
	}
	if !errors.Is(err, want) || c.Logins() != wantLogins {
		t.Fatalf("with a revoked token: got %v and %d logins, want %v and %d", err, c.Logins(), want, wantLogins)
	}
	s.wantNoSecret(t, "an error", err.Error())
}

// testWrappingToken checks the error for a response-wrapping token, such as one from
// `vault write -wrap-ttl` or a Vault Agent file sink with wrap_ttl.
func testWrappingToken(t *testing.T, s *connSuite) {
	token := s.callWrapped(t, "auth/token/create", map[string]any{"policies": []string{s.name}})
	c := s.connect(t, vaultapi.Token(staticSource(token)))
	err := c.read(t.Context())
	if !errors.Is(err, vaultapi.ErrLogin) || !strings.Contains(err.Error(), "auth/token/create") {
		t.Errorf("error does not identify the wrapping token: %v", err)
	}
	s.wantNoSecret(t, "an error", err.Error())
}

// testSingleUseSecretID checks the error for a second login with a single-use SecretID. Vault
// responds as if the SecretID had never existed.
func testSingleUseSecretID(t *testing.T, s *connSuite) {
	roleID, secretID := s.newRole(t, map[string]any{"secret_id_num_uses": 1})
	c := s.connect(t, s.appRole(roleID, staticSource(secretID)))
	c.wantLogins(t, 1)
	s.revoke(t, c)
	if err := c.read(t.Context()); !errors.Is(err, vaultapi.ErrLogin) || !strings.Contains(err.Error(), "secret_id_num_uses") {
		t.Errorf("error does not name the cause: %v", err)
	}
}
