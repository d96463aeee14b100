package release_test

import (
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/integration/harness"
	"signet/testutil"
)

// triggerEvents triggers every event that shows up in issuance records, Redis or metrics,
// except for those that take a long time to occur. It returns an access token from a
// refreshed session that is still active.
func triggerEvents(t *testing.T, stack *harness.Stack) (refreshedToken string) {
	t.Helper()
	s, demo := stack.Signet(0), stack.Demo
	waitMetric := func(name, label string, atLeast float64) {
		t.Helper()
		harness.Eventually(t, 30*time.Second, name+" with "+label, func() bool { return s.Metric(t, name, label) >= atLeast })
	}
	// TestGolden has revoked key version 1, so version 2 is the signing version. The Vault
	// check always has one "unknown" finding, because replicas are not allowed to list
	// Vault's audit devices.
	waitMetric("signet_ring_signing_version", "signet-es256", 2)
	waitMetric("signet_vault_check_findings", "unknown", 1)

	// Issue, introspect and revoke an access token, and send two invalid requests.
	clientCredentials := url.Values{"grant_type": {"client_credentials"}}
	access := s.ClientCredentials(t, demo)
	s.Active(t, demo, access)
	s.KIDs(t)
	s.Post(t, "/oauth2/revoke", demo, url.Values{"token": {access}}).Want(t, http.StatusOK)
	s.Post(t, "/oauth2/token", demo, url.Values{"grant_type": {"client_credentials"}, "scope": {"admin"}}).Want(t, http.StatusBadRequest)
	s.Post(t, "/oauth2/token", harness.Client{ID: demo.ID, Secret: "wrong"}, clientCredentials).Want(t, http.StatusUnauthorized)

	refreshedToken = triggerRefreshEvents(t, stack)
	_, revokedToken := s.StartSession(t, demo, "user:bob")
	s.Post(t, "/oauth2/revoke", demo, url.Values{"token": {revokedToken}}).Want(t, http.StatusOK)
	s.Request(t, http.MethodDelete, "/v1/sessions?client=other", demo).Want(t, http.StatusOK)
	for _, query := range []string{"subject=user:bob", "subject=user:bob&client=demo"} {
		// If Vault is slow to log the revocation, no time is left for counting.
		harness.Eventually(t, time.Minute, "a logout has counted its sessions", func() bool {
			s.StartSession(t, demo, "user:bob")
			return s.Request(t, http.MethodDelete, "/v1/sessions?"+query, demo).Want(t, http.StatusOK).JSON["revoked"] != 0.0
		})
	}

	// With Redis down, the session cannot be stored, so the access token is signed but
	// never delivered.
	stack.RedisLink.Cut()
	s.WithoutRetries().PostJSON(t, "/v1/tokens", demo, map[string]any{"subject": "user:bob", "refresh": true}).Want(t, http.StatusServiceUnavailable)
	stack.RedisLink.Restore()

	// With Vault down, the replica cannot sign, read the key ring or read the refresh token
	// MAC key.
	stack.VaultLink.Cut()
	s.WithoutRetries().Post(t, "/oauth2/token", demo, clientCredentials).Want(t, http.StatusServiceUnavailable)
	waitMetric("signet_ring_read_failures_total", "", 1)
	waitMetric("signet_mackey_read_failures_total", "", 1)
	waitMetric("signet_canaries_total", `result="failed",ring="signet-es256"`, 1) // the report lists an interruption
	stack.VaultLink.Restore()
	// Wait for the canaries to succeed.
	waitMetric("signet_canaries_total", `result="ok",ring="signet-es256"`, 2)

	// Trigger a failed and a successful reload of the clients file, which edits two clients and
	// replaces the third.
	clientsFile := filepath.Join(filepath.Dir(stack.Config(0)), "clients.yaml")
	validYAML := string(testutil.ReadFile(t, clientsFile))
	testutil.WriteFile(t, clientsFile, "version: 2\n"+validYAML)
	waitMetric("signet_clients_reloads_total", `result="error"`, 1)
	edits := strings.NewReplacer("    sessions: ", "    ring: signet-es256\n    sessions: ", "{id: reader}", "{id: newcomer}")
	testutil.WriteFile(t, clientsFile, edits.Replace(validYAML))
	waitMetric("signet_clients_reloads_total", `result="ok"`, 1)

	harness.Eventually(t, 30*time.Second, "the replica has saved both clients' last use", func() bool {
		return len(stack.Redis.Client.Keys(t.Context(), "signet:seen:client:* ?*").Val()) == 2
	})
	return refreshedToken
}

// triggerRefreshEvents triggers every event that signet_refresh_events_total counts. It
// returns the access token from the last refresh. That token's session is still active.
func triggerRefreshEvents(t *testing.T, stack *harness.Stack) (access string) {
	t.Helper()
	s, demo, store := stack.Signet(0), stack.Demo, stack.Redis.Client
	refresh := func(token string) (next string) {
		t.Helper()
		r := s.Refresh(t, demo, token).Want(t, http.StatusOK)
		access = r.String(t, "access_token")
		return r.String(t, "refresh_token")
	}

	// Replay a token from two refreshes ago, then present another client's token.
	_, reusedToken := s.StartSession(t, demo, "user:bob")
	refresh(refresh(reusedToken))
	s.Refresh(t, demo, reusedToken).Want(t, http.StatusBadRequest)
	_, demoToken := s.StartSession(t, demo, "user:bob")
	s.Refresh(t, stack.Other, demoToken).Want(t, http.StatusBadRequest)

	// Each case overwrites a session record: with an earlier version, as a Redis failover
	// might, or with a corrupt MAC.
	for event, c := range map[string]struct {
		lostRefreshes int
		macXOR        byte // XORed into one byte of the MAC
		status        int
	}{
		"roll_forward": {lostRefreshes: 1, status: http.StatusOK},
		"tampered":     {macXOR: 1, status: http.StatusBadRequest},
	} {
		firstAccess, token := s.StartSession(t, demo, "user:bob")
		key := "signet:s:" + s.Post(t, "/oauth2/introspect", demo, url.Values{"token": {firstAccess}}).String(t, "sid")
		record := []byte(store.Get(t.Context(), key).Val())
		const macOffset = 50 // an offset within the MAC
		record[macOffset] ^= c.macXOR
		for range c.lostRefreshes {
			token = refresh(token)
		}
		if err := store.Set(t.Context(), key, record, redis.KeepTTL).Err(); err != nil {
			t.Fatal(err)
		}
		if resp := s.Refresh(t, demo, token); resp.Status != c.status {
			t.Fatalf("%s: status %d, want %d; body: %s", event, resp.Status, c.status, resp.Body)
		}
	}

	// A retry within the grace period leaves the session active.
	_, retriedToken := s.StartSession(t, demo, "user:alice")
	refresh(retriedToken)
	refresh(retriedToken)
	return access
}
