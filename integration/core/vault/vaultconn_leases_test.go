package vault_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"signet/testutil"
	"signet/vaultkeys/vaultapi"
)

// waitingChecks wait for a lease to expire, or for the Conn to allow another login.
var waitingChecks = map[string]func(*testing.T, *connSuite){
	"Renewal":                testRenewal,
	"SuppliedTokenRenewal":   testSuppliedTokenRenewal,
	"LoginBeforeMaxTTL":      testLoginBeforeMaxTTL,
	"RunDetectsRevokedToken": testRunDetectsRevokedToken,
	"BatchTokensAreReplaced": testBatchTokens,
	"ExplicitMaxTTL":         testExplicitMaxTTL,
	"LoginAfterRevocation":   testLoginAfterRevocation,
	"LimitedUseTokens":       testLimitedUseTokens,
	"RevokeOnExit":           testRevokeOnExit,
	"SharedLogin":            testSharedLogin,
	"SingleUseSecretID":      testSingleUseSecretID,
}

// renewedTTL lets a renewal be six seconds late, because a busy machine can pause Vault or the
// test for several seconds.
const renewedTTL = 20 * time.Second

// testRenewal checks that renewal keeps a token alive beyond its lease.
func testRenewal(t *testing.T, s *connSuite) {
	roleID, secretID := s.newRole(t, map[string]any{"token_ttl": renewedTTL.String(), "token_max_ttl": "1h"})
	c := s.connect(t, s.appRole(roleID, staticSource(secretID)))
	c.run(t)
	c.mustReadFor(t, renewedTTL+time.Second)
	c.wantLogins(t, 1)
}

// testSuppliedTokenRenewal is like testRenewal, but supplies a token instead of AppRole
// credentials.
func testSuppliedTokenRenewal(t *testing.T, s *connSuite) {
	token, _ := s.newToken(t, map[string]any{"ttl": renewedTTL.String()})
	c := s.connect(t, vaultapi.Token(staticSource(token)))
	c.run(t)
	c.mustReadFor(t, renewedTTL+time.Second)
	c.wantLogins(t, 1)
}

// testLoginBeforeMaxTTL checks that a token is replaced before it reaches its max TTL. Vault
// silently caps the last renewals at that limit.
func testLoginBeforeMaxTTL(t *testing.T, s *connSuite) {
	roleID, secretID := s.newRole(t, map[string]any{"token_ttl": "2s", "token_max_ttl": "3s"})
	c := s.connect(t, s.appRole(roleID, staticSource(secretID)))
	wantTokensReplaced(t, c)
}

// testExplicitMaxTTL is like testLoginBeforeMaxTTL, but sets the limit with
// token_explicit_max_ttl.
func testExplicitMaxTTL(t *testing.T, s *connSuite) {
	roleID, secretID := s.newRole(t, map[string]any{"token_ttl": "2s", "token_explicit_max_ttl": "3s"})
	c := s.connect(t, s.appRole(roleID, staticSource(secretID)))
	wantTokensReplaced(t, c)
}

// testBatchTokens checks that batch tokens, which cannot be renewed, are replaced before
// they expire. A batch token can expire up to a second early, so a two-second lease would
// be too short on a busy machine.
func testBatchTokens(t *testing.T, s *connSuite) {
	roleID, secretID := s.newRole(t, map[string]any{"token_type": "batch", "token_ttl": "4s"})
	c := s.connect(t, s.appRole(roleID, staticSource(secretID)))
	wantTokensReplaced(t, c)
}

// wantTokensReplaced runs c, whose leases last at least two seconds, and sends requests that must
// succeed until c has replaced its token three times. It waits for the logins instead of counting
// them over a fixed time, because none happens while the machine pauses Vault or the test.
func wantTokensReplaced(t *testing.T, c *testConn) {
	t.Helper()
	const replacements = 3
	start := time.Now()
	c.run(t)
	testutil.PollUntil(t, time.Minute, "the tokens are replaced", func() bool {
		replaced := c.Logins() > replacements
		c.mustRead(t)
		return replaced
	})
	// A pause only adds time, so it cannot fail this check.
	if took := time.Since(start); took < replacements*time.Second {
		t.Fatalf("got %d logins in %v, want each token to be used for at least a second", c.Logins(), took)
	}
}

// testLimitedUseTokens checks that no request fails when tokens are limited to three uses.
func testLimitedUseTokens(t *testing.T, s *connSuite) {
	roleID, secretID := s.newRole(t, map[string]any{"token_num_uses": 3})
	c := s.connect(t, s.appRole(roleID, staticSource(secretID)))
	for range 8 {
		c.mustRead(t)
	}
	if n := c.Logins(); n != 3 {
		t.Fatalf("got %d logins for 8 requests with three-use tokens, want 3", n)
	}
}

// testLoginAfterRevocation checks that, after its token is revoked, the Conn logs in again
// and its next request succeeds.
func testLoginAfterRevocation(t *testing.T, s *connSuite) {
	roleID, secretID := s.newRole(t, nil)
	c := s.connect(t, s.appRole(roleID, staticSource(secretID)))
	c.wantLogins(t, 1)
	s.revoke(t, c)
	c.wantLogins(t, 2)
}

// testRunDetectsRevokedToken checks that renewal detects a revoked token while the Conn is idle.
func testRunDetectsRevokedToken(t *testing.T, s *connSuite) {
	roleID, secretID := s.newRole(t, map[string]any{"token_ttl": "4s", "token_max_ttl": "1h"})
	c := s.connect(t, s.appRole(roleID, staticSource(secretID)))
	c.run(t)
	c.wantLogins(t, 1)
	s.revoke(t, c)
	testutil.PollUntil(t, 15*time.Second, "Run logs in again", func() bool { return c.Logins() == 2 })
	c.wantLogins(t, 2)
}

// tokenExists reports whether Vault still has the token with this accessor.
func tokenExists(t *testing.T, s *connSuite, accessor string) bool {
	t.Helper()
	return s.call(t, s.vault.RootToken, http.MethodPost, "auth/token/lookup-accessor", map[string]any{"accessor": accessor}).status == http.StatusOK
}

// testRevokeOnExit checks that, before returning, Run revokes the token that the Conn
// obtained by logging in. Later requests, such as those from a queue that is still
// draining, must trigger a new login and succeed.
func testRevokeOnExit(t *testing.T, s *connSuite) {
	roleID, secretID := s.newRole(t, nil)
	c := s.connect(t, s.appRole(roleID, staticSource(secretID)))
	stop := c.run(t)
	c.wantLogins(t, 1)
	accessor := c.accessor(t)
	if !tokenExists(t, s, accessor) {
		t.Fatal("token was revoked before Run was told to stop")
	}
	stop()
	if tokenExists(t, s, accessor) {
		t.Fatal("token was not revoked")
	}
	if err := c.read(context.WithoutCancel(t.Context())); err != nil {
		t.Fatalf("read after Run returned: %v", err)
	}
}

// testSuppliedTokenNotRevoked checks that Run does not revoke a token that the caller
// supplied.
func testSuppliedTokenNotRevoked(t *testing.T, s *connSuite) {
	token, accessor := s.newToken(t, nil)
	c := s.connect(t, vaultapi.Token(staticSource(token)))
	stop := c.run(t)
	c.wantLogins(t, 1)
	stop()
	if !tokenExists(t, s, accessor) {
		t.Fatal("supplied token was revoked")
	}
}
