package vaultapitest

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"signet/testutil/polltest"
	"signet/vaultkeys/vaultapi"
)

var refusalChecks = map[string]func(*testing.T, *suite){
	"PermissionDenied":       permissionDenied,
	"NotFound":               notFound,
	"BadRequest":             badRequest,
	"VersionRefused":         versionRefused,
	"ReadWriteDelete":        readWriteDelete,
	"AnswersCarryIDAndClock": answersCarryIDAndClock,
	"CallersDeadline":        callersDeadline,
}

// loggedIn returns a Conn that has logged in with the suite's policy.
func (s *suite) loggedIn(t *testing.T) *conn {
	t.Helper()
	roleID, secretID := s.role(t, nil)
	c := s.connect(t, s.appRole(roleID, fixed(secretID)))
	c.wantLogins(t, 1)
	return c
}

// wantIs checks that err is the error want, with the status of Vault's answer, and that it is none of
// the others.
func wantIs(t *testing.T, err, want error, status int, others ...error) {
	t.Helper()
	var detail *vaultapi.Error
	if !errors.Is(err, want) || !errors.As(err, &detail) || detail.Status != status {
		t.Errorf("got %v, want %v with status %d", err, want, status)
	}
	for _, other := range others {
		if errors.Is(err, other) {
			t.Errorf("%v is also %v", err, other)
		}
	}
}

// permissionDenied sends requests that the policy refuses. No refusal may lead to a login, because a
// new token would have the same policy.
func permissionDenied(t *testing.T, s *suite) {
	c := s.loggedIn(t)
	for range 10 {
		_, err := c.Read(t.Context(), s.name+"/denied", nil)
		wantIs(t, err, vaultapi.ErrPermissionDenied, http.StatusForbidden, vaultapi.ErrTokenInvalid, vaultapi.ErrUnavailable)
		_, err = c.Write(t.Context(), "sys/policies/acl/"+s.name, map[string]string{"policy": ""}, nil)
		wantIs(t, err, vaultapi.ErrPermissionDenied, http.StatusForbidden, vaultapi.ErrTokenInvalid, vaultapi.ErrUnavailable)
	}
	c.wantLogins(t, 1)
}

// notFound reads two paths that the policy allows. Nothing is stored at the first path, and no engine
// is mounted at the second path. Vault answers 404 to both.
func notFound(t *testing.T, s *suite) {
	c := s.loggedIn(t)
	_, err := c.Read(t.Context(), s.name+"/absent", nil)
	wantIs(t, err, vaultapi.ErrNotFound, http.StatusNotFound, vaultapi.ErrNotMounted, vaultapi.ErrMalformed)
	_, err = c.Read(t.Context(), s.name+"-is-not-mounted/x", nil)
	wantIs(t, err, vaultapi.ErrNotMounted, http.StatusNotFound)
}

// transit mounts a transit engine with the key es, and returns its path, which the suite's
// policy allows.
func (s *suite) transit(t *testing.T) (path string) {
	t.Helper()
	mount := s.name + "-transit"
	s.admin(t, http.MethodPost, "sys/mounts/"+mount, map[string]any{"type": "transit"})
	t.Cleanup(func() { s.admin(t, http.MethodDelete, "sys/mounts/"+mount, nil) })
	s.admin(t, http.MethodPost, mount+"/keys/es", map[string]any{"type": "ecdsa-p256"})
	return mount
}

// badRequest sends a request with a wrong parameter, and then a DELETE to a path that has no such
// operation.
func badRequest(t *testing.T, s *suite) {
	c := s.loggedIn(t)
	mount := s.transit(t)
	_, err := c.Write(t.Context(), mount+"/sign/es", map[string]string{"input": "not base64!"}, nil)
	wantIs(t, err, vaultapi.ErrBadRequest, http.StatusBadRequest, vaultapi.ErrUnavailable, vaultapi.ErrNotFound)
	_, err = c.Delete(t.Context(), mount+"/sign/es")
	if !errors.Is(err, vaultapi.ErrBadRequest) {
		t.Errorf("an operation that the path does not have: %v", err)
	}
}

// versionRefused asks for a signature by a version that does not exist. Vault answers 500,
// which must not be taken for an outage.
func versionRefused(t *testing.T, s *suite) {
	c := s.loggedIn(t)
	mount := s.transit(t)
	_, err := c.Write(t.Context(), mount+"/sign/es", map[string]string{"input": "", "key_version": "7"}, nil)
	if !errors.Is(err, vaultapi.ErrVersionRejected) || errors.Is(err, vaultapi.ErrUnavailable) {
		t.Errorf("above the latest: %v", err)
	}
}

func readWriteDelete(t *testing.T, s *suite) {
	c := s.loggedIn(t)
	path := s.name + "/some/thing"
	if _, err := c.Write(t.Context(), path, map[string]string{"value": "y"}, nil); err != nil {
		t.Fatal(err)
	}
	var out struct {
		Value string `json:"value"`
	}
	if _, err := c.Read(t.Context(), path, &out); err != nil || out.Value != "y" {
		t.Fatalf("read %q, %v", out.Value, err)
	}
	if _, err := c.Delete(t.Context(), path); err != nil {
		t.Fatal(err)
	}
	_, err := c.Read(t.Context(), path, &out)
	wantIs(t, err, vaultapi.ErrNotFound, http.StatusNotFound)
}

func answersCarryIDAndClock(t *testing.T, s *suite) {
	c := s.loggedIn(t)
	meta, err := c.Read(t.Context(), s.allowedPath(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if meta.RequestID == "" || meta.Date.IsZero() || time.Since(meta.Date).Abs() > time.Minute {
		t.Errorf("%+v", meta)
	}
}

// callersDeadline sends a request whose context has ended. The Conn must keep its token.
func callersDeadline(t *testing.T, s *suite) {
	c := s.loggedIn(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := c.read(ctx); !errors.Is(err, context.Canceled) || !errors.Is(err, vaultapi.ErrUnavailable) {
		t.Errorf("canceled: %v", err)
	}
	c.wantLogins(t, 1)
}

// sealed seals Vault, and then uses two Conns. The first Conn has a token, and its requests must fail
// with ErrSealed. The second Conn has to log in first, and its error must also say that the login has
// failed. When Vault is unsealed, the first Conn must work again with the same token.
func sealed(t *testing.T, s *suite) {
	c := s.loggedIn(t)
	c.run(t)
	s.vault.Seal(t)
	for range 5 {
		err := c.read(t.Context())
		wantIs(t, err, vaultapi.ErrSealed, http.StatusServiceUnavailable, vaultapi.ErrLogin)
		if !errors.Is(err, vaultapi.ErrUnavailable) {
			t.Errorf("sealed is not unavailable: %v", err)
		}
	}
	withoutLogin := s.connect(t, vaultapi.Token(fixed(s.markSecret("hvs.any-token-of-somebody"))))
	if err := withoutLogin.read(t.Context()); !errors.Is(err, vaultapi.ErrLogin) || !errors.Is(err, vaultapi.ErrSealed) {
		t.Errorf("a login while sealed: %v", err)
	}
	s.vault.Unseal(t)
	polltest.Until(t, 10*time.Second, "the unsealed Vault answers", func() bool { return c.read(t.Context()) == nil })
	c.wantLogins(t, 1)
}
