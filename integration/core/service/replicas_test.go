package service_test

import (
	"net/http"
	"net/url"
	"testing"

	"signet/integration/harness"
)

// TestTwoReplicas runs two replicas that share only Vault and Redis. It checks that a login
// or revocation on one replica takes effect immediately on the other. Authorization and
// concurrent requests are tested in the issuer and refresh packages.
func TestTwoReplicas(t *testing.T) {
	t.Parallel()
	stack := harness.New(t, &harness.Options{Replicas: 2})
	one, two := stack.Signet(0), stack.Signet(1)

	// A session started on one replica continues on the other.
	_, refreshToken := one.StartSession(t, stack.Demo, "user:alice")
	refreshed := two.Refresh(t, stack.Demo, refreshToken).Want(t, http.StatusOK)
	sessionToken := refreshed.String(t, "access_token")
	sessionlessToken := two.IssueWithRing(t, stack.Demo, "user:alice", "signet-es256")
	for _, token := range []string{sessionToken, sessionlessToken} {
		if !one.Active(t, stack.Demo, token) {
			t.Error("a token is not active on the other replica")
		}
	}

	// A logout revokes all of alice's tokens, and she can log in again immediately.
	one.Request(t, http.MethodDelete, "/v1/sessions?subject=user:alice", stack.Demo).Want(t, http.StatusOK)
	two.Refresh(t, stack.Demo, refreshed.String(t, "refresh_token")).WantError(t, http.StatusBadRequest, "invalid_grant")
	for _, token := range []string{sessionToken, sessionlessToken} {
		if two.Active(t, stack.Demo, token) {
			t.Error("a token is still active on the other replica after logout")
		}
	}
	newToken, _ := one.StartSession(t, stack.Demo, "user:alice")
	if !two.Active(t, stack.Demo, newToken) {
		t.Error("a token issued after the logout is not active on the other replica")
	}

	// Revoke a single token.
	one.Post(t, "/oauth2/revoke", stack.Demo, url.Values{"token": {newToken}}).Want(t, http.StatusOK)
	if two.Active(t, stack.Demo, newToken) {
		t.Error("a revoked token is active on the other replica")
	}
}
