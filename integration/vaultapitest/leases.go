package vaultapitest

import (
	"context"
	"net/http"
	"testing"
	"time"

	"signet/testutil/polltest"
	"signet/vaultkeys/vaultapi"
)

// leaseChecks has the checks of leases, which [Run] runs under these names.
var leaseChecks = map[string]func(*testing.T, *suite){
	"Renewal":                  renewal,
	"RenewalOfASuppliedToken":  renewalOfSupplied,
	"LoginBeforeTheMaximum":    loginBeforeMaximum,
	"RevokedTokenMeansLogin":   revokedMeansLogin,
	"RunNoticesARevokedToken":  runNoticesRevoked,
	"RevokeAtEnd":              revokeAtEnd,
	"NothingRevokedUninvited":  nothingRevoked,
	"BatchTokensAreReplaced":   batchTokens,
	"ExplicitMaximumIsHeeded":  explicitMaximum,
	"TokensOfFewUsesAreNoTrap": fewUses,
}

// renewal checks that renewals keep a token alive beyond its lease of two seconds.
func renewal(t *testing.T, s *suite) {
	roleID, secretID := s.role(t, map[string]any{"token_ttl": "2s", "token_max_ttl": "1h"})
	c := s.connect(t, s.appRole(roleID, fixed(secretID)))
	c.run(t)
	c.mustReadFor(t, 5*time.Second)
	c.wantLogins(t, 1)
}

// renewalOfSupplied is renewal for a supplied token. Its lease is longer, because it begins
// before the Conn is made, which may take a while on a busy machine.
func renewalOfSupplied(t *testing.T, s *suite) {
	token, _ := s.token(t, map[string]any{"ttl": "5s"})
	c := s.connect(t, vaultapi.Token(fixed(token)))
	c.run(t)
	c.mustReadFor(t, 8*time.Second)
	c.wantLogins(t, 1)
}

// loginBeforeMaximum checks that a token is replaced before its maximum lifetime of three
// seconds ends. Vault shortens the last leases silently so that they end with it.
func loginBeforeMaximum(t *testing.T, s *suite) {
	roleID, secretID := s.role(t, map[string]any{"token_ttl": "2s", "token_max_ttl": "3s"})
	c := s.connect(t, s.appRole(roleID, fixed(secretID)))
	c.run(t)
	c.mustReadFor(t, 8*time.Second)
	// Each token lives for 3 seconds at most, so 8 seconds need 3 of them. Many more logins would mean
	// that tokens are replaced far too early.
	if n := c.Logins(); n < 3 || n > 12 {
		t.Fatalf("%d logins in 8s of a maximum of 3s", n)
	}
}

// explicitMaximum is loginBeforeMaximum with token_explicit_max_ttl instead of token_max_ttl.
func explicitMaximum(t *testing.T, s *suite) {
	roleID, secretID := s.role(t, map[string]any{"token_ttl": "2s", "token_explicit_max_ttl": "3s"})
	c := s.connect(t, s.appRole(roleID, fixed(secretID)))
	c.run(t)
	c.mustReadFor(t, 5*time.Second)
	if n := c.Logins(); n < 2 {
		t.Fatalf("%d logins in 5s of an explicit maximum of 3s", n)
	}
}

// batchTokens checks that new logins replace batch tokens in time. Vault cannot renew batch tokens. They
// may end a second early, so a lease of two seconds would be too short on a busy machine.
func batchTokens(t *testing.T, s *suite) {
	roleID, secretID := s.role(t, map[string]any{"token_type": "batch", "token_ttl": "4s"})
	c := s.connect(t, s.appRole(roleID, fixed(secretID)))
	c.run(t)
	c.mustReadFor(t, 9*time.Second)
	// Each token lives for 4 seconds at most, so 9 seconds need 3 of them.
	if n := c.Logins(); n < 3 || n > 12 {
		t.Fatalf("%d logins in 9s of tokens of 4s", n)
	}
}

// fewUses checks that no request fails although each token dies after three uses. A new login must
// follow every third request.
func fewUses(t *testing.T, s *suite) {
	roleID, secretID := s.role(t, map[string]any{"token_num_uses": 3})
	c := s.connect(t, s.appRole(roleID, fixed(secretID)))
	for range 8 {
		c.mustRead(t)
	}
	if n := c.Logins(); n != 3 {
		t.Fatalf("%d logins for 8 requests by tokens of 3 uses", n)
	}
}

// revokedMeansLogin checks that a request succeeds although the token was revoked: the Conn must log in
// again.
func revokedMeansLogin(t *testing.T, s *suite) {
	roleID, secretID := s.role(t, nil)
	c := s.connect(t, s.appRole(roleID, fixed(secretID)))
	c.wantLogins(t, 1)
	s.revoke(t, c)
	c.wantLogins(t, 2)
}

// runNoticesRevoked checks that Run notices a revoked token without any request, when it renews
// it.
func runNoticesRevoked(t *testing.T, s *suite) {
	roleID, secretID := s.role(t, map[string]any{"token_ttl": "4s", "token_max_ttl": "1h"})
	c := s.connect(t, s.appRole(roleID, fixed(secretID)))
	c.run(t)
	c.wantLogins(t, 1)
	s.revoke(t, c)
	polltest.Until(t, 15*time.Second, "Run has logged in again by itself", func() bool { return c.Logins() == 2 })
	c.wantLogins(t, 2)
}

// isAlive reports whether Vault still has the token of an accessor.
func isAlive(t *testing.T, s *suite, accessor string) bool {
	t.Helper()
	return s.call(t, s.vault.RootToken, http.MethodPost, "auth/token/lookup-accessor", map[string]any{"accessor": accessor}).status == http.StatusOK
}

// revokeAtEnd checks that Run, when it ends, revokes the token of its login. Later requests, such as the
// last requests of a queue, must still succeed, with a new login.
func revokeAtEnd(t *testing.T, s *suite) {
	roleID, secretID := s.role(t, nil)
	c := s.connect(t, s.appRole(roleID, fixed(secretID)))
	end := c.run(t)
	c.wantLogins(t, 1)
	accessor := c.accessor(t)
	if !isAlive(t, s, accessor) {
		t.Fatal("the token was revoked before the end")
	}
	end()
	if isAlive(t, s, accessor) {
		t.Fatal("the token was not revoked")
	}
	if err := c.read(context.WithoutCancel(t.Context())); err != nil {
		t.Fatalf("after the end: %v", err)
	}
}

// nothingRevoked checks that Run does not revoke a supplied token when it ends.
func nothingRevoked(t *testing.T, s *suite) {
	token, accessor := s.token(t, nil)
	c := s.connect(t, vaultapi.Token(fixed(token)))
	end := c.run(t)
	c.wantLogins(t, 1)
	end()
	if !isAlive(t, s, accessor) {
		t.Fatal("somebody else's token was revoked")
	}
}
