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

var requestChecks = map[string]func(*testing.T, *suite){
	"PermissionDenied": permissionDenied,
	"NotFound":         notFound,
	"BadRequest":       badRequest,
	"VersionRejected":  versionRejected,
	"ReadWriteDelete":  readWriteDelete,
	"ResponseMetadata": responseMetadata,
	"CanceledContext":  canceledContext,
}

// loggedIn returns a Conn that has logged in with the suite's policy.
func (s *suite) loggedIn(t *testing.T) *conn {
	t.Helper()
	roleID, secretID := s.role(t, nil)
	c := s.connect(t, s.appRole(roleID, fixed(secretID)))
	c.wantLogins(t, 1)
	return c
}

// wantError asserts that err matches want and carries the given HTTP status. It must not
// match any of the errors in others.
func wantIs(t *testing.T, err, want error, status int, others ...error) {
	t.Helper()
	var detail *vaultapi.Error
	if !errors.Is(err, want) || !errors.As(err, &detail) || detail.Status != status {
		t.Errorf("got %v, want %v with status %d", err, want, status)
	}
	for _, other := range others {
		if errors.Is(err, other) {
			t.Errorf("%v unexpectedly matches %v", err, other)
		}
	}
}

// permissionDenied checks that a policy denial does not trigger a login, because a new token
// would have the same policy.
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

// testNotFound checks that the Conn distinguishes Vault's 404 for a missing entry from its
// 404 for a missing mount.
func notFound(t *testing.T, s *suite) {
	c := s.loggedIn(t)
	_, err := c.Read(t.Context(), s.name+"/absent", nil)
	wantIs(t, err, vaultapi.ErrNotFound, http.StatusNotFound, vaultapi.ErrNotMounted, vaultapi.ErrMalformed)
	_, err = c.Read(t.Context(), s.name+"-is-not-mounted/x", nil)
	wantIs(t, err, vaultapi.ErrNotMounted, http.StatusNotFound)
}

// transit mounts a transit engine with a key named "es" and returns the mount path.
func (s *suite) transit(t *testing.T) (path string) {
	t.Helper()
	mount := s.name + "-transit"
	s.admin(t, http.MethodPost, "sys/mounts/"+mount, map[string]any{"type": "transit"})
	t.Cleanup(func() { s.admin(t, http.MethodDelete, "sys/mounts/"+mount, nil) })
	s.admin(t, http.MethodPost, mount+"/keys/es", map[string]any{"type": "ecdsa-p256"})
	return mount
}

// badRequest sends an invalid parameter and an unsupported operation.
func badRequest(t *testing.T, s *suite) {
	c := s.loggedIn(t)
	mount := s.transit(t)
	_, err := c.Write(t.Context(), mount+"/sign/es", map[string]string{"input": "not base64!"}, nil)
	wantIs(t, err, vaultapi.ErrBadRequest, http.StatusBadRequest, vaultapi.ErrUnavailable, vaultapi.ErrNotFound)
	_, err = c.Delete(t.Context(), mount+"/sign/es")
	if !errors.Is(err, vaultapi.ErrBadRequest) {
		t.Errorf("unsupported operation: got %v, want ErrBadRequest", err)
	}
}

// versionRejected signs with a nonexistent key version. Vault's 500 response must not be
// mistaken for an outage.
func versionRejected(t *testing.T, s *suite) {
	c := s.loggedIn(t)
	mount := s.transit(t)
	_, err := c.Write(t.Context(), mount+"/sign/es", map[string]string{"input": "", "key_version": "7"}, nil)
	if !errors.Is(err, vaultapi.ErrVersionRejected) || errors.Is(err, vaultapi.ErrUnavailable) {
		t.Errorf("nonexistent version: got %v, want only ErrVersionRejected", err)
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
		t.Fatalf("Read = %q, %v; want y", out.Value, err)
	}
	if _, err := c.Delete(t.Context(), path); err != nil {
		t.Fatal(err)
	}
	_, err := c.Read(t.Context(), path, &out)
	wantIs(t, err, vaultapi.ErrNotFound, http.StatusNotFound)
}

func responseMetadata(t *testing.T, s *suite) {
	c := s.loggedIn(t)
	meta, err := c.Read(t.Context(), s.allowedPath(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if meta.RequestID == "" || meta.Date.IsZero() || time.Since(meta.Date).Abs() > time.Minute {
		t.Errorf("got %+v, want a request ID and a current date", meta)
	}
}

// canceledContext checks that a canceled request does not make the Conn drop its token.
func canceledContext(t *testing.T, s *suite) {
	c := s.loggedIn(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := c.read(ctx); !errors.Is(err, context.Canceled) || !errors.Is(err, vaultapi.ErrUnavailable) {
		t.Errorf("got %v, want context.Canceled and ErrUnavailable", err)
	}
	c.wantLogins(t, 1)
}

// testSealed checks that requests to a sealed Vault fail with ErrSealed. If the Conn has
// not logged in yet, the error must also match ErrLogin. Once Vault is unsealed, the
// existing token must work again.
func sealed(t *testing.T, s *suite) {
	c := s.loggedIn(t)
	c.run(t)
	s.vault.Seal(t)
	for range 5 {
		err := c.read(t.Context())
		wantIs(t, err, vaultapi.ErrSealed, http.StatusServiceUnavailable, vaultapi.ErrLogin)
		if !errors.Is(err, vaultapi.ErrUnavailable) {
			t.Errorf("got %v, want ErrUnavailable", err)
		}
	}
	withoutLogin := s.connect(t, vaultapi.Token(fixed(s.markSecret("hvs.arbitrary-token"))))
	if err := withoutLogin.read(t.Context()); !errors.Is(err, vaultapi.ErrLogin) || !errors.Is(err, vaultapi.ErrSealed) {
		t.Errorf("login while sealed: got %v, want ErrLogin and ErrSealed", err)
	}
	s.vault.Unseal(t)
	polltest.Until(t, 10*time.Second, "Vault responds after unsealing", func() bool { return c.read(t.Context()) == nil })
	c.wantLogins(t, 1)
}
