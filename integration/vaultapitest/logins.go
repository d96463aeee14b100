package vaultapitest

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

	"signet/testutil/polltest"
	"signet/vaultkeys/vaultapi"
)

// loginChecks has the checks of logins, which [Run] runs under these names.
var loginChecks = map[string]func(*testing.T, *suite){
	"LoginByToken":              loginByToken,
	"LoginByTokenFile":          loginByTokenFile,
	"LoginByAppRole":            loginByAppRole,
	"OneLoginForAll":            oneLoginForAll,
	"RefusedSecretIDThenMended": refusedThenCorrected,
	"RefusedToken":              refusedToken,
	"WrappingToken":             wrappingToken,
	"SecretIDForOneLogin":       secretIDForOneLogin,
}

func loginByToken(t *testing.T, s *suite) {
	token, _ := s.token(t, nil)
	c := s.connect(t, vaultapi.Token(fixed(token)))
	c.wantLogins(t, 1)
}

// loginByTokenFile replaces the file by a rename. The Conn must use the new token although the
// old one still works.
func loginByTokenFile(t *testing.T, s *suite) {
	first, firstAccessor := s.token(t, nil)
	second, secondAccessor := s.token(t, nil)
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
		t.Fatal("the token in use is not that of the file")
	}
	put(second)
	polltest.Until(t, 10*time.Second, "the new token is in use", func() bool {
		c.mustRead(t)
		return c.Logins() == 2
	})
	if c.accessor(t) != secondAccessor {
		t.Fatal("the new token is not in use")
	}
}

func loginByAppRole(t *testing.T, s *suite) {
	roleID, secretID := s.role(t, nil)
	c := s.connect(t, s.appRole(roleID, fixed(secretID)))
	c.wantLogins(t, 1)
}

// oneLoginForAll checks that 64 requests at once share one login: first without a token, and
// then when all find it revoked.
func oneLoginForAll(t *testing.T, s *suite) {
	roleID, secretID := s.role(t, nil)
	c := s.connect(t, s.appRole(roleID, fixed(secretID)))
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

// refusedThenCorrected begins with a wrong secret id, which callers must see as an outage, and
// then replaces it by the right one.
func refusedThenCorrected(t *testing.T, s *suite) {
	roleID, good := s.role(t, nil)
	var secret atomic.Value
	secret.Store(s.markSecret("00000000-0000-0000-0000-000000000000"))
	c := s.connect(t, s.appRole(roleID, func() (string, error) {
		text, _ := secret.Load().(string)
		return text, nil
	}))
	c.run(t)
	for range 20 {
		err := c.read(t.Context())
		if !errors.Is(err, vaultapi.ErrLogin) || !errors.Is(err, vaultapi.ErrUnavailable) || errors.Is(err, vaultapi.ErrBadRequest) {
			t.Fatalf("with a refused secret id: %v", err)
		}
		s.wantNoSecret(t, "an error", err.Error())
	}
	secret.Store(good)
	polltest.Until(t, 10*time.Second, "the right secret id is used", func() bool { return c.read(t.Context()) == nil })
	c.wantLogins(t, 1)
}

// refusedToken checks the error of a supplied token that has been revoked.
func refusedToken(t *testing.T, s *suite) {
	token, accessor := s.token(t, nil)
	s.admin(t, http.MethodPost, "auth/token/revoke-accessor", map[string]any{"accessor": accessor})
	c := s.connect(t, vaultapi.Token(fixed(token)))
	err := c.read(t.Context())
	if !errors.Is(err, vaultapi.ErrLogin) || c.Logins() != 0 {
		t.Fatalf("with a revoked token: %v", err)
	}
	s.wantNoSecret(t, "an error", err.Error())
}

// wrappingToken checks the error if the supplied token only wraps another token. People get such a wrapping
// token from `vault write -wrap-ttl`, or from the file sink of Vault Agent with wrap_ttl.
func wrappingToken(t *testing.T, s *suite) {
	token := s.wrapped(t, "auth/token/create", map[string]any{"policies": []string{s.name}})
	c := s.connect(t, vaultapi.Token(fixed(token)))
	err := c.read(t.Context())
	if !errors.Is(err, vaultapi.ErrLogin) || !strings.Contains(err.Error(), "auth/token/create") {
		t.Errorf("the error does not say that the token wraps something: %v", err)
	}
	s.wantNoSecret(t, "an error", err.Error())
}

// secretIDForOneLogin checks the error of a second login with a secret id that is valid for only one login.
// Vault answers as if the secret id had never existed.
func secretIDForOneLogin(t *testing.T, s *suite) {
	roleID, secretID := s.role(t, map[string]any{"secret_id_num_uses": 1})
	c := s.connect(t, s.appRole(roleID, fixed(secretID)))
	c.wantLogins(t, 1)
	s.revoke(t, c)
	if err := c.read(t.Context()); !errors.Is(err, vaultapi.ErrLogin) || !strings.Contains(err.Error(), "secret_id_num_uses") {
		t.Errorf("the error does not name the cause: %v", err)
	}
}
