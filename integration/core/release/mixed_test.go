package release_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

// TestLongMixedVersions runs one replica of the previous release ("release") and one of
// the current code ("head") against the same Vault, Redis and files, as happens during a
// rolling upgrade or rollback. Each replica must be able to use the keys, tokens and
// sessions that the other created.
func TestLongMixedVersions(t *testing.T) {
	realtest.Long(t)
	harness.OnlyOn(t, harness.Process, harness.Docker) // needs Vault's audit log
	i := install(t)
	if !t.Run("the head serves the release's setup, and vault init logs no one out", i.upgradeVault) {
		return
	}
	i.runBothWays(t, "both replicas publish a rotated key", i.checkRotation)
	i.runBothWays(t, "tokens are active at the other replica", i.checkTokens)
	i.runBothWays(t, "sessions can be refreshed at either replica", i.checkSession)
	t.Run("concurrent refreshes from four browser tabs", i.checkTabs)
	i.runBothWays(t, "replay revokes the session at both replicas", i.checkReplay)
	i.runBothWays(t, "revocations apply at the other replica", i.checkRevocations)
	t.Run("both replicas list the same sessions", i.checkSessionList)
	t.Run("both replicas sign with the rotated keys", i.checkRotatedKeysSign)
	i.runBothWays(t, "revoked key is dropped by the other replica", i.checkRevokedKey)
	t.Run("tokens and sessions survive upgrade and rollback", i.checkUpgradeAndRollback)
	t.Run("the mixed records reconcile", i.checkRecords)
	t.Run("the release's users.acl allows every command used", i.checkRedisACL)
}

// runBothWays runs check twice, swapping the roles of the replicas the second time.
func (i *installation) runBothWays(t *testing.T, name string, check func(t *testing.T, first, second replica)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Run("release first", func(t *testing.T) { check(t, i.release, i.head) })
		t.Run("head first", func(t *testing.T) { check(t, i.head, i.release) })
	})
}

// upgradeVault runs the current `signet vault init` against a Vault that the release initialized,
// while both replicas are running. The head must serve before that too, because the changelog has
// no step for Vault.
func (i *installation) upgradeVault(t *testing.T) {
	_, token := i.release.StartSession(t, i.Demo, "user:early")
	i.head.WaitReady(t)
	verify(t, i.release, i.head.ClientCredentials(t, i.Demo))
	_, token = i.refresh(t, i.head, token)

	i.run(t, i.head.binary, "vault", "init")

	_, token = i.refresh(t, i.release, token)
	i.refresh(t, i.head, token)
	i.run(t, i.head.binary, "vault", "init", "--dry-run", "--exit-code")
	i.run(t, i.head.binary, "vault", "check") // fails on any finding
}

// issue returns an access token that r signed with the given ring.
func (i *installation) issue(t *testing.T, r replica, ring string) string {
	t.Helper()
	return r.IssueWithRing(t, i.Demo, "user:alice", ring)
}

func parseToken(t *testing.T, token string) *jose.JSONWebSignature {
	t.Helper()
	signed, err := jose.ParseSignedCompact(token, []jose.SignatureAlgorithm{jose.ES256, jose.RS256})
	if err != nil {
		t.Fatal(err)
	}
	return signed
}

type claims struct {
	JTI string `json:"jti"`
	SID string `json:"sid"`
}

// verify verifies a token against r's JWKS, as an API would.
func verify(t *testing.T, r replica, token string) (c claims) {
	t.Helper()
	var set jose.JSONWebKeySet
	if err := json.Unmarshal(r.Get(t, "/.well-known/jwks.json").Want(t, http.StatusOK).Body, &set); err != nil {
		t.Fatal(err)
	}
	payload, err := parseToken(t, token).Verify(set)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(payload, &c); err != nil {
		t.Fatal(err)
	}
	return c
}

// checkTokens gets a token for each ring from the first replica. The second replica must
// report each token as active. It must also publish the token's key, unless the ring is
// hs256Ring, which is symmetric.
func (i *installation) checkTokens(t *testing.T, first, second replica) {
	for _, ring := range []string{i.release.ring, i.head.ring, hs256Ring} {
		token := i.issue(t, first, ring)
		if !second.Active(t, i.Demo, token) {
			t.Errorf("token from %s is not active", ring)
		}
		if ring != hs256Ring {
			verify(t, second, token)
		}
	}
}

// refresh refreshes a session at r and returns the new tokens.
func (i *installation) refresh(t *testing.T, r replica, token string) (access, successor string) {
	t.Helper()
	resp := r.Refresh(t, i.Demo, token).Want(t, http.StatusOK)
	return resp.String(t, "access_token"), resp.String(t, "refresh_token")
}

// checkSession refreshes a session, alternating between the replicas. A retry after a lost
// response must get the same refresh token from both replicas.
func (i *installation) checkSession(t *testing.T, first, second replica) {
	_, token := first.StartSession(t, i.Demo, "user:alice")
	for range 3 {
		_, token = i.refresh(t, second, token)
		_, token = i.refresh(t, first, token)
	}
	_, successor := i.refresh(t, second, token)
	for _, r := range []replica{first, second} {
		if _, got := i.refresh(t, r, token); got != successor {
			t.Error("retried refresh returned a different successor")
		}
	}
	i.refresh(t, first, successor)
}

// checkTabs simulates four browser tabs, two per replica, that present the same refresh
// token concurrently. All tabs must get the same successor.
func (i *installation) checkTabs(t *testing.T) {
	const tabs = 4
	_, token := i.head.StartSession(t, i.Demo, "user:tabs")

	for round := range 100 {
		var successors [tabs]string
		var wg sync.WaitGroup
		for tab := range tabs {
			r := []replica{i.release, i.head}[tab%2]
			wg.Go(func() {
				resp, err := r.TryPost("/oauth2/token", i.Demo, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {token}})
				if err != nil || resp.Status != http.StatusOK {
					t.Errorf("round %d at %s: status %d, %v: %s", round, r.binary, resp.Status, err, resp.Body)
				}
				successors[tab], _ = resp.JSON["refresh_token"].(string)
			})
		}
		wg.Wait()

		token = successors[0]
		for _, successor := range successors {
			if successor != token {
				t.Errorf("round %d: tabs got different successors", round)
			}
		}

		if t.Failed() {
			return
		}
	}
}

// checkReplay replays a token from two refreshes ago, which must revoke the session at both
// replicas. It does not replay the most recently used token, because that would be treated
// as a retry.
func (i *installation) checkReplay(t *testing.T, first, second replica) {
	_, oldToken := first.StartSession(t, i.Demo, "user:alice")
	_, usedToken := i.refresh(t, second, oldToken)
	access, newestToken := i.refresh(t, first, usedToken)
	second.Refresh(t, i.Demo, oldToken).WantError(t, http.StatusBadRequest, "invalid_grant")
	i.wantRevoked(t, first, i.Demo, access, newestToken)
	i.wantRevoked(t, second, i.Demo, access, newestToken)
}

// wantRevoked asserts that r rejects the tokens of a session that belongs to owner.
func (i *installation) wantRevoked(t *testing.T, r replica, owner harness.Client, access, refresh string) {
	t.Helper()
	if r.Active(t, i.Demo, access) {
		t.Error("access token of a revoked session is active")
	}
	r.Refresh(t, owner, refresh).WantError(t, http.StatusBadRequest, "invalid_grant")
}

// checkRevocations revokes tokens and sessions at the first replica in every way that the API
// offers, and checks that the second replica rejects them.
func (i *installation) checkRevocations(t *testing.T, first, second replica) {
	client := first.client
	access, refresh := first.StartSession(t, client, "user:bob")
	first.Post(t, "/oauth2/revoke", client, url.Values{"token": {access}}).Want(t, http.StatusOK)
	if second.Active(t, i.Demo, access) {
		t.Error("revoked access token is active")
	}
	first.Post(t, "/oauth2/revoke", client, url.Values{"token": {refresh}}).Want(t, http.StatusOK)
	i.wantRevoked(t, second, client, access, refresh)

	// Logging out a subject or a client also revokes its sessionless tokens, including any
	// that are issued in the following second or two (see docs/reference/api.md). Each logout
	// therefore uses a different subject, and the client-wide logout comes last. SID,
	// SUBJECT and CLIENT are placeholders.
	for n, suffix := range []string{"/SID", "?subject=SUBJECT&client=CLIENT", "?subject=SUBJECT", "?client=CLIENT"} {
		subject := fmt.Sprintf("user:%s-%d", client.ID, n)
		access, refresh := first.StartSession(t, client, subject)
		sessionlessToken := first.PostJSON(t, "/v1/tokens", client, map[string]any{"subject": subject}).Want(t, http.StatusOK).String(t, "access_token")
		placeholders := strings.NewReplacer("SID", verify(t, first, access).SID, "SUBJECT", subject, "CLIENT", client.ID)
		path := "/v1/sessions" + placeholders.Replace(suffix)
		first.Request(t, http.MethodDelete, path, i.Demo).Want(t, http.StatusOK)
		i.wantRevoked(t, second, client, access, refresh)
		// Only a single-session logout leaves the subject's other tokens active.
		wantActive := suffix == "/SID"
		if active := second.Active(t, i.Demo, sessionlessToken); active != wantActive {
			t.Errorf("after DELETE %s: sessionless token active = %t, want %t", path, active, wantActive)
		}
	}
}

// checkSessionList creates a session at each replica and checks that both replicas return
// the same list of sessions.
func (i *installation) checkSessionList(t *testing.T) {
	i.release.StartSession(t, i.Demo, "user:carol")
	i.head.StartSession(t, i.Demo, "user:carol")
	type session struct {
		SID           string `json:"sid"`
		ClientID      string `json:"client_id"`
		Scope         string `json:"scope"`
		CreatedAt     string `json:"created_at"`
		IdleExpiresAt string `json:"idle_expires_at"`
		ExpiresAt     string `json:"expires_at"`
	}
	list := func(r replica) []session {
		var page struct {
			Sessions []session `json:"sessions"`
		}
		resp := r.Request(t, http.MethodGet, "/v1/sessions?subject=user:carol", i.Demo).Want(t, http.StatusOK)
		if err := json.Unmarshal(resp.Body, &page); err != nil {
			t.Fatal(err)
		}
		return page.Sessions
	}
	release := list(i.release)
	expect.Equal(t, "number of sessions that the release replica lists", len(release), 2)
	expect.Equal(t, "sessions that the head replica lists", list(i.head), release)
}

// checkUpgradeAndRollback restarts the release replica with the head binary and then with
// the release binary. No other replica is running, so all state comes from Vault, Redis and
// the files. Tokens must keep their status, and the session must remain refreshable.
func (i *installation) checkUpgradeAndRollback(t *testing.T) {
	access, refreshToken := i.release.StartSession(t, i.Demo, "user:alice")
	revokedToken := i.release.ClientCredentials(t, i.Demo)
	i.release.Post(t, "/oauth2/revoke", i.Demo, url.Values{"token": {revokedToken}}).Want(t, http.StatusOK)
	i.head.Stop(t)
	for _, binary := range []string{i.head.binary, i.release.binary} {
		hs256Token := i.deactivateHS256Version(t)
		i.Binary = binary
		i.Restart(t, i.release.Signet)
		for _, c := range []struct {
			kind, token string
			active      bool
		}{
			{kind: "session access token", token: access, active: true},
			{kind: "token signed by a deactivated HS256 version", token: hs256Token, active: true},
			{kind: "revoked token", token: revokedToken, active: false},
		} {
			if active := i.release.Active(t, i.Demo, c.token); active != c.active {
				t.Errorf("%s: %s: active = %t", filepath.Base(binary), c.kind, active)
			}
		}
		access, refreshToken = i.refresh(t, i.release, refreshToken)
	}
	i.wantSameKeys(t)

	// The session has three access tokens: one from login and one from each refresh.
	jti := verify(t, i.release, access).JTI
	for _, binary := range []string{i.head.binary, i.release.binary} {
		var report struct{ Signatures, Records, Lineage []struct{} }
		i.runJSON(t, &report, binary, "audit", "trace", jti, "--vault-log", i.Vault.AuditLog(t), "--records", i.Records(0))
		if len(report.Signatures) != 1 || len(report.Records) != 1 || len(report.Lineage) != 3 {
			t.Errorf("%s: got %d signatures, %d records and %d tokens in the lineage, want 1, 1 and 3",
				filepath.Base(binary), len(report.Signatures), len(report.Records), len(report.Lineage))
		}
	}
}

// checkRecords runs `signet audit reconcile` with each binary. By this point, both binaries
// have written to the release replica's records file.
func (i *installation) checkRecords(t *testing.T) {
	i.release.Stop(t)
	text := testutil.ReadFile(t, i.Records(0))
	if n := strings.Count(string(text), `"event":"start"`); n != 3 {
		t.Errorf("%d processes wrote to %s, want 3 (release, head, release)", n, i.Records(0))
	}
	args := []string{"audit", "reconcile", "--vault-log", i.Vault.AuditLog(t), "--records", i.Records(0), "--records", i.Records(1)}
	for _, binary := range []string{i.head.binary, i.release.binary} {
		i.run(t, binary, args...) // fails on any finding
	}
}

// checkRedisACL checks that the release's users.acl did not deny any command that either
// binary sent.
func (i *installation) checkRedisACL(t *testing.T) {
	denials, err := i.redis.ACLLog(t.Context(), 100).Result()
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range denials {
		// Replicas try to run CONFIG GET at startup. The ACL deliberately denies that
		// command because it would reveal the masterauth password.
		if entry.Object != "config|get" {
			t.Errorf("the release's users.acl denies %s %s to %s", entry.Reason, entry.Object, entry.Username)
		}
	}
}
