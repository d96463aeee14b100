package release_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"signet/integration"
	"signet/testutil/filetest"
)

// TestLongBeside runs a replica of the release and one of this tree side by side. They share a
// Vault, a Redis and their files, because installations are upgraded replica by replica, and
// sometimes back. Whatever one replica has begun, the other must be able to continue.
func TestLongBeside(t *testing.T) {
	integration.OnlyOn(t, integration.Process, integration.Docker) // it reads Vault's audit log
	i := install(t)
	t.Run("vault init and vault check of this tree find nothing to change but the auditor's policy", i.checkVault)
	i.eachWay(t, "a rotation by one is published by both", i.checkRotation)
	i.eachWay(t, "a token of one is active at the other", i.checkTokens)
	i.eachWay(t, "a session is refreshed at either", i.checkSession)
	t.Run("four tabs refresh at once, a hundred times", i.checkTabs)
	i.eachWay(t, "a replay at one ends the session at both", i.checkReplay)
	i.eachWay(t, "a revocation by one holds at the other", i.checkRevocations)
	t.Run("both list the same sessions", i.checkSessionList)
	t.Run("both sign with the rotated keys", i.checkRotatedKeysSign)
	i.eachWay(t, "a key revoked by one is dropped by the other", i.checkRevokedKey)
	t.Run("tokens and sessions survive the upgrade and the way back", i.checkUpgradeAndBack)
	t.Run("both audit the records that both wrote", i.checkRecords)
	t.Run("users.acl of the release allows both everything they ask for", i.checkRedisRefusals)
}

// eachWay runs a check twice, because the two replicas have different parts in it. In the first run
// the release has the part of first, and in the second run the part of second.
func (i *installation) eachWay(t *testing.T, name string, check func(t *testing.T, first, second replica)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Run("from the release", func(t *testing.T) { check(t, i.release, i.head) })
		t.Run("from this tree", func(t *testing.T) { check(t, i.head, i.release) })
	})
}

// checkVault runs `signet vault init --dry-run` and `signet vault check` of this tree on the
// Vault that the release has prepared.
func (i *installation) checkVault(t *testing.T) {
	plan := i.run(t, i.head.program, "vault", "init", "--dry-run")
	for _, change := range regexp.MustCompile("(?m)^would .*").FindAllString(plan, -1) {
		// Only the auditor's policy may change: this tree also lets an auditor hash values with other
		// audit devices than the default. And there is a new policy, for people who revoke keys.
		if !strings.Contains(change, " signet-auditor ") && !strings.HasSuffix(change, " signet-key-operator") {
			t.Errorf("vault init %s", change)
		}
	}
	i.run(t, i.head.program, "vault", "check") // fails if it finds anything
}

// issue returns an access token of a replica, signed by a ring.
func (i *installation) issue(t *testing.T, r replica, ring string) string {
	t.Helper()
	return r.IssueOn(t, i.Demo, "user:alice", ring)
}

func parseToken(t *testing.T, token string) *jose.JSONWebSignature {
	t.Helper()
	signed, err := jose.ParseSignedCompact(token, []jose.SignatureAlgorithm{jose.ES256, jose.RS256})
	if err != nil {
		t.Fatal(err)
	}
	return signed
}

func kidOf(t *testing.T, token string) string {
	t.Helper()
	return parseToken(t, token).Signatures[0].Header.KeyID
}

// claims are some claims of a token.
type claims struct {
	JTI string `json:"jti"`
	SID string `json:"sid"`
}

// verify verifies a token by the JWK set of a replica, as an API does.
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

// checkTokens issues a token of each ring at one replica. The other replica must call the token
// active, and publish its key. The key of hs256Ring is secret, so it is never published.
func (i *installation) checkTokens(t *testing.T, first, second replica) {
	for _, ring := range []string{i.release.ring, i.head.ring, hs256Ring} {
		token := i.issue(t, first, ring)
		if !second.Active(t, i.Demo, token) {
			t.Errorf("a token of %s is not active", ring)
		}
		if ring != hs256Ring {
			verify(t, second, token)
		}
	}
}

// refresh refreshes a session at a replica, and returns the new tokens.
func (i *installation) refresh(t *testing.T, r replica, token string) (access, successor string) {
	t.Helper()
	answer := r.Refresh(t, i.Demo, token).Want(t, http.StatusOK)
	return answer.String(t, "access_token"), answer.String(t, "refresh_token")
}

// checkSession refreshes a session at both replicas in turns. If the client repeats a refresh,
// because the answer was lost, each replica must answer with the same refresh token again.
func (i *installation) checkSession(t *testing.T, first, second replica) {
	_, token := first.Pair(t, i.Demo, "user:alice")
	for range 3 {
		_, token = i.refresh(t, second, token)
		_, token = i.refresh(t, first, token)
	}
	_, successor := i.refresh(t, second, token)
	for _, r := range []replica{first, second} {
		if _, repeated := i.refresh(t, r, token); repeated != successor {
			t.Error("a repeated refresh gets another successor")
		}
	}
	i.refresh(t, first, successor)
}

// checkTabs has four tabs of a browser present the same refresh token at the same time, two at
// each replica, a hundred times. All tabs must get the same new refresh token, its successor.
//
// The release counts in the session's record how many tokens in a row were presented more than once,
// and ends the session at the third. This tree resets the count, so the session must stay active.
func (i *installation) checkTabs(t *testing.T) {
	const tabs = 4
	_, token := i.head.Pair(t, i.Demo, "user:tabs")
	for round := range 100 {
		var successors [tabs]string
		var running sync.WaitGroup
		for tab := range tabs {
			r := []replica{i.release, i.head}[tab%2]
			running.Go(func() {
				answer, err := r.TryPost("/oauth2/token", i.Demo, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {token}})
				if err != nil || answer.Status != http.StatusOK {
					t.Errorf("round %d at %s: status %d, %v: %s", round, r.program, answer.Status, err, answer.Body)
				}
				successors[tab], _ = answer.JSON["refresh_token"].(string)
			})
		}
		running.Wait()
		token = successors[0]
		for _, successor := range successors {
			if successor != token {
				t.Errorf("round %d: two successors", round)
			}
		}
		if t.Failed() {
			return
		}
	}
}

// checkReplay presents a refresh token that was used two refreshes ago. This must end its session at
// both replicas. The token of the last refresh would not do: a client may repeat a refresh whose
// answer was lost.
func (i *installation) checkReplay(t *testing.T, first, second replica) {
	_, oldToken := first.Pair(t, i.Demo, "user:alice")
	_, usedToken := i.refresh(t, second, oldToken)
	access, newestToken := i.refresh(t, first, usedToken)
	second.Refresh(t, i.Demo, oldToken).WantError(t, http.StatusBadRequest, "invalid_grant")
	i.wantEnded(t, first, i.Demo, access, newestToken)
	i.wantEnded(t, second, i.Demo, access, newestToken)
}

// wantEnded fails the test if a replica accepts the tokens of an ended session. owner is the client
// of the session.
func (i *installation) wantEnded(t *testing.T, r replica, owner integration.Client, access, refresh string) {
	t.Helper()
	if r.Active(t, i.Demo, access) {
		t.Error("an access token of the ended session is active")
	}
	r.Refresh(t, owner, refresh).WantError(t, http.StatusBadRequest, "invalid_grant")
}

// checkRevocations revokes tokens at the first replica, and ends sessions there in each way that
// the API has. The second replica must not accept them.
func (i *installation) checkRevocations(t *testing.T, first, second replica) {
	client := first.client
	access, refresh := first.Pair(t, client, "user:bob")
	first.Post(t, "/oauth2/revoke", client, url.Values{"token": {access}}).Want(t, http.StatusOK)
	if second.Active(t, i.Demo, access) {
		t.Error("a revoked access token is active")
	}
	first.Post(t, "/oauth2/revoke", client, url.Values{"token": {refresh}}).Want(t, http.StatusOK)
	i.wantEnded(t, second, client, access, refresh)

	// A logout by subject or client also revokes tokens without a session, even those that are issued
	// in the next second or two (docs/api.md). So each logout has a subject of its own, and the logout
	// of the whole client comes last. The words in capitals are replaced below.
	for n, sessions := range []string{"/SID", "?subject=SUBJECT&client=CLIENT", "?subject=SUBJECT", "?client=CLIENT"} {
		subject := fmt.Sprintf("user:%s-%d", client.ID, n)
		access, refresh := first.Pair(t, client, subject)
		withoutSession := first.PostJSON(t, "/v1/tokens", client, map[string]any{"subject": subject}).Want(t, http.StatusOK).String(t, "access_token")
		names := strings.NewReplacer("SID", verify(t, first, access).SID, "SUBJECT", subject, "CLIENT", client.ID)
		path := "/v1/sessions" + names.Replace(sessions)
		first.Ask(t, http.MethodDelete, path, i.Demo).Want(t, http.StatusOK)
		i.wantEnded(t, second, client, access, refresh)
		// The logout of a single session leaves the subject's other tokens active. The other three
		// kinds of logout revoke them.
		wantActive := sessions == "/SID"
		if active := second.Active(t, i.Demo, withoutSession); active != wantActive {
			t.Errorf("after DELETE %s a token without a session is active: %t, want %t", path, active, wantActive)
		}
	}
}

// checkSessionList begins a session at each replica. Both must list both sessions, with the same
// details.
func (i *installation) checkSessionList(t *testing.T) {
	i.release.Pair(t, i.Demo, "user:carol")
	i.head.Pair(t, i.Demo, "user:carol")
	type session struct {
		SID       string    `json:"sid"`
		ClientID  string    `json:"client_id"`
		Scope     string    `json:"scope"`
		CreatedAt time.Time `json:"created_at"`
		IdleEnd   time.Time `json:"idle_expires_at"`
		End       time.Time `json:"expires_at"`
	}
	list := func(r replica) []session {
		var page struct {
			Sessions []session `json:"sessions"`
		}
		answer := r.Ask(t, http.MethodGet, "/v1/sessions?subject=user:carol", i.Demo).Want(t, http.StatusOK)
		if err := json.Unmarshal(answer.Body, &page); err != nil {
			t.Fatal(err)
		}
		return page.Sessions
	}
	if release, head := list(i.release), list(i.head); len(release) != 2 || !reflect.DeepEqual(release, head) {
		t.Errorf("the release lists %+v\nthis tree lists %+v", release, head)
	}
}

// checkUpgradeAndBack restarts the release's replica with the program of this tree, and then with
// the program of the release again. No other replica runs meanwhile, so each program knows only what
// is in Vault, in Redis and in the files. After each restart the earlier tokens must be active or
// revoked as before, and the session must still be refreshed.
func (i *installation) checkUpgradeAndBack(t *testing.T) {
	access, refreshToken := i.release.Pair(t, i.Demo, "user:alice")
	revoked := i.release.ClientCredentials(t, i.Demo)
	i.release.Post(t, "/oauth2/revoke", i.Demo, url.Values{"token": {revoked}}).Want(t, http.StatusOK)
	i.head.Stop(t)
	for _, program := range []string{i.head.program, i.release.program} {
		fencedVersionToken := i.fenceHS256Version(t) // its key version may not sign any more
		i.Binary = program
		i.Restart(t, i.release.Signet)
		for _, known := range []struct {
			kind, token string
			active      bool
		}{
			{kind: "a session's access token", token: access, active: true},
			{kind: "a token of a fenced HS256 version", token: fencedVersionToken, active: true},
			{kind: "a revoked token", token: revoked, active: false},
		} {
			if active := i.release.Active(t, i.Demo, known.token); active != known.active {
				t.Errorf("%s introspects %s as active: %t", filepath.Base(program), known.kind, active)
			}
		}
		access, refreshToken = i.refresh(t, i.release, refreshToken)
	}
	i.wantSameKeys(t)

	// The session has three access tokens: one of the login, and one of the refresh with each
	// program.
	jti := verify(t, i.release, access).JTI
	for _, program := range []string{i.head.program, i.release.program} {
		var report struct{ Signatures, Records, Lineage []struct{} }
		i.runJSON(t, &report, program, "audit", "trace", jti, "--vault-log", i.Vault.AuditLog(t), "--records", i.Records(0))
		if len(report.Signatures) != 1 || len(report.Records) != 1 || len(report.Lineage) != 3 {
			t.Errorf("%s finds %d signatures and %d records of one token, and %d tokens of its session, want 3",
				filepath.Base(program), len(report.Signatures), len(report.Records), len(report.Lineage))
		}
	}
}

// checkRecords runs `signet audit reconcile` of each program, which compares the issuance records with
// Vault's audit log. Both programs have written records into the first file, in turns.
func (i *installation) checkRecords(t *testing.T) {
	i.release.Stop(t)
	text := filetest.Read(t, i.Records(0))
	if n := strings.Count(string(text), `"event":"start"`); n != 3 {
		t.Errorf("%d processes wrote %s, want 3: the release, this tree and the release", n, i.Records(0))
	}
	for _, program := range []string{i.head.program, i.release.program} {
		// The command fails if it finds anything.
		i.run(t, program, "audit", "reconcile", "--vault-log", i.Vault.AuditLog(t), "--records", i.Records(0), "--records", i.Records(1))
	}
}

// checkRedisRefusals fails the test if Redis has refused a command of either program. The release's
// users.acl says which commands Redis allows.
func (i *installation) checkRedisRefusals(t *testing.T) {
	refused, err := i.redis.ACLLog(t.Context(), 100).Result()
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range refused {
		// Replicas try CONFIG GET when they start. It is refused on purpose, because it reveals
		// masterauth.
		if entry.Object != "config|get" {
			t.Errorf("users.acl of the release refuses %s %s to %s", entry.Reason, entry.Object, entry.Username)
		}
	}
}
