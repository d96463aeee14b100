package service_test

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
)

// These constants list the requests that succeed in each state. Every other request that
// servedRequests sends receives a 503.
const (
	withoutVault = "JWKS, metadata, introspection, session listing, /livez, /readyz"
	withoutRedis = "JWKS, metadata, client_credentials, user token, introspection, /livez, /readyz"
	// withoutKeys applies to a replica that has not loaded any keys yet.
	withoutKeys = "metadata, /livez"
	allRequests = "JWKS, metadata, client_credentials, user token, login, refresh, introspection, revocation, session listing, /livez, /readyz"
)

// TestOutages checks the behavior described in docs/architecture.md#failure-modes, both for a
// replica that is already running and for one that starts during the outage. Both replicas
// must recover fully without a restart. A refresh token whose request failed with a 503
// must still work afterward.
func TestOutages(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Docker, harness.Process) // the test seals Vault
	cacheFile := filepath.Join(t.TempDir(), "jwks.json")
	withCache := "cache_file: " + cacheFile + ", "
	// keysSettings is inserted into the "keys" section of each replica's configuration when
	// the replica starts.
	keysSettings := withCache
	stack := harness.New(t, &harness.Options{EditConfig: func(config string) string {
		return strings.Replace(config, "keys: {", "keys: {"+keysSettings, 1)
	}})
	running := stack.Signet(0)
	harness.Eventually(t, 20*time.Second, "the JWKS is in the cache file", func() bool {
		_, err := os.Stat(cacheFile)
		return err == nil
	})

	for name, outage := range map[string]struct {
		begin, end        func()
		running, starting string // the requests that each replica should serve
		settings          string // keysSettings for the replica that starts during the outage
	}{
		"Vault is sealed": {
			begin: func() { stack.Vault.Seal(t) }, end: func() { stack.Vault.Unseal(t) },
			running: withoutVault, starting: withoutKeys,
		},
		"Vault is unreachable, new replica has a cache file": {
			begin: stack.VaultLink.Cut, end: stack.VaultLink.Restore,
			running: withoutVault, starting: "JWKS, " + withoutKeys, settings: withCache,
		},
		"Redis is unreachable": {
			begin: stack.RedisLink.Cut, end: stack.RedisLink.Restore,
			running: withoutRedis, starting: withoutRedis,
		},
	} {
		t.Run(name, func(t *testing.T) {
			var tokens userTokens
			tokens.access, tokens.refresh = running.StartSession(t, stack.Demo, "user:alice")
			_, tokens.refreshToRevoke = running.StartSession(t, stack.Demo, "user:alice")
			keysSettings = outage.settings

			outage.begin()
			starting := stack.StartSignet(t)
			wantServed(t, stack, running, tokens, outage.running)
			wantServed(t, stack, starting, tokens, outage.starting)
			outage.end()
			wantServed(t, stack, starting, tokens, allRequests)
			wantServed(t, stack, running, tokens, allRequests)
		})
	}
}

// userTokens holds the tokens that servedRequests presents on every call. Reusing them
// works because a used refresh token remains valid for 30 seconds (refresh.grace), and
// because revocation is idempotent.
type userTokens struct{ access, refresh, refreshToRevoke string }

// wantServed waits until a replica serves exactly the requests in want.
func wantServed(t *testing.T, stack *harness.Stack, s *harness.Signet, tokens userTokens, want string) {
	t.Helper()
	var got string
	defer func() {
		if got != want {
			t.Errorf("%s serves\n%s, want\n%s", s.URL, got, want)
		}
	}()
	harness.Eventually(t, 30*time.Second, "the replica serves the expected requests", func() bool {
		got = servedRequests(t, stack, s, tokens)
		return got == want
	})
}

// servedRequests sends one request of each kind and returns the names of those that receive
// a 200. Any status other than 200 or 503 fails the test. The result is "" if the replica
// is not listening yet.
func servedRequests(t *testing.T, stack *harness.Stack, s *harness.Signet, tokens userTokens) string {
	t.Helper()
	if s.Probe("/livez") == 0 {
		return ""
	}
	post := func(path string, form url.Values) int { return s.Post(t, path, stack.Demo, form).Status }
	issue := func(request map[string]any) int { return s.PostJSON(t, "/v1/tokens", stack.Demo, request).Status }

	var served []string
	for _, request := range []struct {
		name   string
		status int
	}{
		{"JWKS", s.Get(t, "/.well-known/jwks.json").Status},
		{"metadata", s.Get(t, "/.well-known/openid-configuration").Status},
		{"client_credentials", post("/oauth2/token", url.Values{"grant_type": {"client_credentials"}})},
		{"user token", issue(map[string]any{"subject": "user:alice"})},
		{"login", issue(map[string]any{"subject": "user:alice", "refresh": true})},
		{"refresh", s.Refresh(t, stack.Demo, tokens.refresh).Status},
		{"introspection", post("/oauth2/introspect", url.Values{"token": {tokens.access}})},
		{"revocation", post("/oauth2/revoke", url.Values{"token": {tokens.refreshToRevoke}})},
		{"session listing", s.Request(t, http.MethodGet, "/v1/sessions?subject=user:alice", stack.Demo).Status},
		{"/livez", s.Probe("/livez")},
		{"/readyz", s.Probe("/readyz")},
	} {
		switch request.status {
		case http.StatusOK:
			served = append(served, request.name)
		case http.StatusServiceUnavailable:
		default:
			t.Errorf("%s: status %d, want 200 or 503", request.name, request.status)
		}
	}

	return strings.Join(served, ", ")
}
