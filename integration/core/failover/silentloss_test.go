package failover_test

import (
	"net/http"
	"net/url"
	"slices"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil/expect"
	"signet/testutil/realtest"
	"signet/vaultkeys/revocationlog"
)

// A dumpedKey is one key of a backup that a tool has made key by key.
type dumpedKey struct {
	name, value string
	ttl         time.Duration // zero if the key does not expire
}

func dumpKeys(t *testing.T, n *node) (keys []dumpedKey) {
	t.Helper()
	for _, name := range must(t, n.client.Keys(t.Context(), "*")) {
		ttl := must(t, n.client.PTTL(t.Context(), name))
		if value, err := n.client.Dump(t.Context(), name).Result(); err == nil { // or it has just expired
			keys = append(keys, dumpedKey{name: name, value: value, ttl: max(0, ttl)})
		}
	}
	return keys
}

// restoreKeys replaces a running server's data, which changes neither its identity nor a connection.
func restoreKeys(t *testing.T, n *node, keys []dumpedKey) {
	t.Helper()
	pipe := n.client.TxPipeline()
	pipe.FlushAll(t.Context())
	for _, key := range keys {
		pipe.Restore(t.Context(), key.name, key.ttl, key.value)
	}
	if _, err := pipe.Exec(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// awaitRejected waits for the window to pass in which a silent loss can hide a revocation.
func (s *logoutSite) awaitRejected(t *testing.T, when string, logins []login) {
	t.Helper()
	const slack = 5 * time.Second // for a busy machine
	harness.Eventually(t, revocationlog.PollInterval+slack, "the revoked tokens are rejected "+when, func() bool {
		return !slices.ContainsFunc(logins, func(l login) bool { return s.active(t, 0, l) || s.active(t, 1, l) })
	})
}

// Redis loses revocations in ways that its INFO does not show.
func TestLongRevocationsOutlastSilentLosses(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	n := newNode(t, "redis")
	servers, o := newStandalone(n), singleServer(n)
	o.Times = &longLivedTokens
	s := newLogoutSite(t, o)
	kinds := len(revocationKinds)
	valid, imported, restored := s.newLogins(t, kinds), s.newLogins(t, kinds), s.newLogins(t, kinds)
	servers.checkpoint(t, nil)

	backup := dumpKeys(t, n)
	s.revokeAll(t, imported)
	restoreKeys(t, n, backup)
	s.awaitRejected(t, "after a key-by-key restore", imported)
	s.wantEnded(t, "after a key-by-key restore", imported)
	s.wantActive(t, "after a key-by-key restore", true, valid)

	// Without INFO, a restore looks like a connection pool that has grown, so no check waits.
	n.args = append(n.args, "--user", "default", "on", "nopass", "~*", "&*", "+@all", "-info")
	servers.restore(t, n, 0)
	s.revokeAll(t, restored)
	servers.restore(t, n, 0)
	s.awaitRejected(t, "after a restore without INFO", restored)
	s.wantEnded(t, "after a restore without INFO", slices.Concat(restored, imported))
	s.wantRefreshes(t, true, valid)

	// An eviction takes sessions too, so only a token without one can come back.
	services := []login{
		{user: "the revoked service", access: s.Signet(0).ClientCredentials(t, s.Demo)},
		{user: "the other service", access: s.Signet(0).ClientCredentials(t, s.Demo)},
	}
	s.Signet(0).Post(t, "/oauth2/revoke", s.Demo, url.Values{"token": {services[0].access}}).Want(t, http.StatusOK)
	jti, _ := harness.Claims(t, services[0].access)["jti"].(string)
	harness.Eventually(t, time.Minute, "Redis evicts the revocation", func() bool {
		must(t, n.client.Do(t.Context(), "CONFIG", "SET", "maxmemory-policy", "volatile-random", "maxmemory", 1))
		evicted := n.client.Exists(t.Context(), "signet:jti:"+jti)
		must(t, n.client.ConfigSet(t.Context(), "maxmemory", "0"))
		return must(t, evicted) == 0
	})
	expect.Equal(t, "the token is active where it was revoked", s.active(t, 0, services[0]), false)
	s.awaitRejected(t, "after an eviction", services[:1])
	s.wantActive(t, "after an eviction", true, services[1:])
}
