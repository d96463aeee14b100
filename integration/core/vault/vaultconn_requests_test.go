package vault_test

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
)

var requestChecks = map[string]func(*testing.T, *connSuite){
	"PermissionDenied": testPermissionDenied,
	"NotFound":         testNotFound,
	"BadRequest":       testBadRequest,
	"VersionRejected":  testVersionRejected,
	"ReadWriteDelete":  testReadWriteDelete,
	"ResponseMetadata": testResponseMetadata,
	"CanceledContext":  testCanceledContext,
}

// connectAndLogIn returns a Conn that has logged in with the suite's policy.
func (s *connSuite) connectAndLogIn(t *testing.T) *testConn {
	t.Helper()
	roleID, secretID := s.newRole(t, nil)
	c := s.connect(t, s.appRole(roleID, staticSource(secretID)))
	c.wantLogins(t, 1)
	return c
}

// wantError asserts that err matches want, carries the given HTTP status, and matches none
// of the unwanted errors.
func wantError(t *testing.T, err, want error, status int, unwanted ...error) {
	t.Helper()
	var detail *vaultapi.Error
	if !errors.As(err, &detail) {
		t.Fatalf("got %v, want a *vaultapi.Error", err)
	}
	if !errors.Is(err, want) {
		t.Errorf("got %v, want %v", err, want)
	}
	expect.Equal(t, "status", detail.Status, status)
	for _, other := range unwanted {
		if errors.Is(err, other) {
			t.Errorf("%v unexpectedly matches %v", err, other)
		}
	}
}

// testPermissionDenied checks that a policy denial does not trigger a login, because a new token
// would have the same policy.
func testPermissionDenied(t *testing.T, s *connSuite) {
	c := s.connectAndLogIn(t)
	for range 10 {
		_, err := c.Read(t.Context(), s.name+"/denied", nil)
		wantError(t, err, vaultapi.ErrPermissionDenied, http.StatusForbidden, vaultapi.ErrTokenInvalid, vaultapi.ErrUnavailable)
		_, err = c.Write(t.Context(), "sys/policies/acl/"+s.name, map[string]string{"policy": ""}, nil)
		wantError(t, err, vaultapi.ErrPermissionDenied, http.StatusForbidden, vaultapi.ErrTokenInvalid, vaultapi.ErrUnavailable)
	}
	c.wantLogins(t, 1)
}

// testNotFound checks that the Conn distinguishes Vault's 404 for a missing entry from its
// 404 for a missing mount.
func testNotFound(t *testing.T, s *connSuite) {
	c := s.connectAndLogIn(t)
	_, err := c.Read(t.Context(), s.name+"/absent", nil)
	wantError(t, err, vaultapi.ErrNotFound, http.StatusNotFound, vaultapi.ErrNotMounted, vaultapi.ErrMalformed)
	_, err = c.Read(t.Context(), s.name+"-is-not-mounted/x", nil)
	wantError(t, err, vaultapi.ErrNotMounted, http.StatusNotFound)
}

// mountTransit mounts a transit engine with a key named "es" and returns the mount path.
func (s *connSuite) mountTransit(t *testing.T) (path string) {
	t.Helper()
	mount := s.name + "-transit"
	s.callAsRoot(t, http.MethodPost, "sys/mounts/"+mount, map[string]any{"type": "transit"})
	t.Cleanup(func() { s.callAsRoot(t, http.MethodDelete, "sys/mounts/"+mount, nil) })
	s.callAsRoot(t, http.MethodPost, mount+"/keys/es", map[string]any{"type": "ecdsa-p256"})
	return mount
}

// testBadRequest sends an invalid parameter and an unsupported operation.
func testBadRequest(t *testing.T, s *connSuite) {
	c := s.connectAndLogIn(t)
	mount := s.mountTransit(t)
	_, err := c.Write(t.Context(), mount+"/sign/es", map[string]string{"input": "not base64!"}, nil)
	wantError(t, err, vaultapi.ErrBadRequest, http.StatusBadRequest, vaultapi.ErrUnavailable, vaultapi.ErrNotFound)
	_, err = c.Delete(t.Context(), mount+"/sign/es")
	if !errors.Is(err, vaultapi.ErrBadRequest) {
		t.Errorf("unsupported operation: got %v, want ErrBadRequest", err)
	}
}

// testVersionRejected signs with a nonexistent key version. Vault's 500 response must not be
// mistaken for an outage.
func testVersionRejected(t *testing.T, s *connSuite) {
	c := s.connectAndLogIn(t)
	mount := s.mountTransit(t)
	_, err := c.Write(t.Context(), mount+"/sign/es", map[string]string{"input": "", "key_version": "7"}, nil)
	if !errors.Is(err, vaultapi.ErrVersionRejected) || errors.Is(err, vaultapi.ErrUnavailable) {
		t.Errorf("nonexistent version: got %v, want only ErrVersionRejected", err)
	}
}

func testReadWriteDelete(t *testing.T, s *connSuite) {
	c := s.connectAndLogIn(t)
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
	wantError(t, err, vaultapi.ErrNotFound, http.StatusNotFound)
}

func testResponseMetadata(t *testing.T, s *connSuite) {
	c := s.connectAndLogIn(t)
	meta, err := c.Read(t.Context(), s.allowedPath(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if meta.RequestID == "" {
		t.Error("got no request ID")
	}
	if time.Since(meta.Date).Abs() > time.Minute {
		t.Errorf("got the date %v, want the current time", meta.Date)
	}
}

// testCanceledContext checks that a canceled request does not make the Conn drop its token.
func testCanceledContext(t *testing.T, s *connSuite) {
	c := s.connectAndLogIn(t)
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
func testSealed(t *testing.T, s *connSuite) {
	c := s.connectAndLogIn(t)
	c.run(t)
	s.vault.Seal(t)
	for range 5 {
		err := c.read(t.Context())
		wantError(t, err, vaultapi.ErrSealed, http.StatusServiceUnavailable, vaultapi.ErrLogin)
		if !errors.Is(err, vaultapi.ErrUnavailable) {
			t.Errorf("got %v, want ErrUnavailable", err)
		}
	}
	newConn := s.connect(t, vaultapi.Token(staticSource(s.markSecret("hvs.arbitrary-token"))))
	if err := newConn.read(t.Context()); !errors.Is(err, vaultapi.ErrLogin) || !errors.Is(err, vaultapi.ErrSealed) {
		t.Errorf("login while sealed: got %v, want ErrLogin and ErrSealed", err)
	}
	s.vault.Unseal(t)
	testutil.PollUntil(t, 10*time.Second, "Vault responds after unsealing", func() bool { return c.read(t.Context()) == nil })
	c.wantLogins(t, 1)
}
