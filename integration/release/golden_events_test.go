package release_test

import (
	"net/http"
	"net/url"
	"path/filepath"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/integration"
	"signet/testutil/filetest"
)

// provokeEvents has a replica do everything that leaves a trace in the issuance records, in Redis
// or in the metrics, except for events that take long. It returns an access token that was issued
// by a refresh, and whose session is active.
func provokeEvents(t *testing.T, stack *integration.Stack) (refreshedToken string) {
	t.Helper()
	s, demo := stack.Signet(0), stack.Demo
	// waitMetric waits until the metric with a label has at least a value.
	waitMetric := func(name, label string, atLeast float64) {
		t.Helper()
		integration.Eventually(t, 30*time.Second, name+" with "+label, func() bool { return s.Metric(t, name, label) >= atLeast })
	}
	// Version 2 signs, because TestGolden has revoked version 1. One finding is always unknown, because a
	// replica may not see Vault's audit devices.
	waitMetric("signet_ring_signing_version", "signet-es256", 2)
	waitMetric("signet_vault_check_findings", "unknown", 1)

	// Issue, introspect and revoke an access token, and have two requests refused.
	clientCredentials := url.Values{"grant_type": {"client_credentials"}}
	access := s.ClientCredentials(t, demo)
	s.Active(t, demo, access)
	s.KIDs(t)
	s.Post(t, "/oauth2/revoke", demo, url.Values{"token": {access}}).Want(t, http.StatusOK)
	s.Post(t, "/oauth2/token", demo, url.Values{"grant_type": {"client_credentials"}, "scope": {"admin"}}).Want(t, http.StatusBadRequest)
	s.Post(t, "/oauth2/token", integration.Client{ID: demo.ID, Secret: "wrong"}, clientCredentials).Want(t, http.StatusUnauthorized)

	refreshedToken = provokeRefreshEvents(t, stack)
	_, revoked := s.Pair(t, demo, "user:bob")
	s.Post(t, "/oauth2/revoke", demo, url.Values{"token": {revoked}}).Want(t, http.StatusOK)
	for _, query := range []string{"subject=user:bob", "client=other", "subject=user:bob&client=demo"} {
		s.Pair(t, demo, "user:bob")
		s.Ask(t, http.MethodDelete, "/v1/sessions?"+query, demo).Want(t, http.StatusOK)
	}

	// The access token is signed, and then withheld because the session cannot be stored.
	stack.RedisLink.Cut()
	s.PostJSON(t, "/v1/tokens", demo, map[string]any{"subject": "user:bob", "refresh": true}).Want(t, http.StatusServiceUnavailable)
	stack.RedisLink.Restore()

	// Without Vault no token is signed. The replica can read neither the ring nor the mackey, which is
	// the key behind refresh tokens.
	stack.VaultLink.Cut()
	s.Post(t, "/oauth2/token", demo, clientCredentials).Want(t, http.StatusServiceUnavailable)
	waitMetric("signet_ring_read_failures_total", "", 1)
	waitMetric("signet_mackey_read_failures_total", "", 1)
	stack.VaultLink.Restore()
	// A canary is a signature that is no token. A replica requests canaries to see whether Vault signs.
	waitMetric("signet_canaries_total", `result="ok",ring="signet-es256"`, 2)

	// The file of clients becomes invalid, and then valid again. The replica reads it after each change.
	clientsFile := filepath.Join(filepath.Dir(stack.Config(0)), "clients.yaml")
	valid := filetest.Read(t, clientsFile)
	filetest.Write(t, clientsFile, "clients: none\n")
	waitMetric("signet_clients_reloads_total", `result="error"`, 1)
	filetest.Write(t, clientsFile, valid)
	waitMetric("signet_clients_reloads_total", `result="ok"`, 1)
	return refreshedToken
}

// provokeRefreshEvents uses refresh tokens in each way that signet_refresh_events_total counts. It
// returns the access token of the last refresh, whose session is active.
func provokeRefreshEvents(t *testing.T, stack *integration.Stack) (access string) {
	t.Helper()
	s, demo, store := stack.Signet(0), stack.Demo, stack.Redis.Client
	refresh := func(token string) (next string) {
		t.Helper()
		r := s.Refresh(t, demo, token).Want(t, http.StatusOK)
		access = r.String(t, "access_token")
		return r.String(t, "refresh_token")
	}

	// A token that was used two refreshes ago, and a token of another client.
	_, reused := s.Pair(t, demo, "user:bob")
	refresh(refresh(reused))
	s.Refresh(t, demo, reused).Want(t, http.StatusBadRequest)
	_, ofDemo := s.Pair(t, demo, "user:bob")
	s.Refresh(t, stack.Other, ofDemo).Want(t, http.StatusBadRequest)

	// Each case changes the record of a session in Redis. Two cases restore the record from before
	// some refreshes, as a failover may do. A replica accepts this if at most two refreshes were lost.
	// The third case changes a byte of the record's seal, which is a MAC.
	for event, c := range map[string]struct {
		forgottenRefreshes int
		sealChange         byte // is XORed with a byte of the seal; 0 = no change
		status             int
	}{
		"roll_forward": {forgottenRefreshes: 1, status: http.StatusOK},
		"rolled_back":  {forgottenRefreshes: 3, status: http.StatusBadRequest},
		"tampered":     {sealChange: 1, status: http.StatusBadRequest},
	} {
		firstAccess, token := s.Pair(t, demo, "user:bob")
		key := "signet:s:" + s.Post(t, "/oauth2/introspect", demo, url.Values{"token": {firstAccess}}).String(t, "sid")
		record := []byte(store.Get(t.Context(), key).Val())
		const sealByte = 50 // an index within the seal
		record[sealByte] ^= c.sealChange
		for range c.forgottenRefreshes {
			token = refresh(token)
		}
		if err := store.Set(t.Context(), key, record, redis.KeepTTL).Err(); err != nil {
			t.Fatal(err)
		}
		if reply := s.Refresh(t, demo, token); reply.Status != c.status {
			t.Fatalf("%s: status %d, want %d; body: %s", event, reply.Status, c.status, reply.Body)
		}
	}

	// A client may repeat a refresh within the grace. This session stays active.
	_, repeated := s.Pair(t, demo, "user:alice")
	refresh(repeated)
	refresh(repeated)
	return access
}
