package integration_test

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/integration"
)

// The requests that succeed during each outage. All others in servedBy get 503.
const (
	withoutVault = "JWKS, metadata, introspection, revocation, list of sessions, /livez, /readyz"
	withoutRedis = "JWKS, metadata, client_credentials, token for a user, /livez, /readyz"
	// The replica has not loaded any keys yet.
	withoutKeys = "metadata, /livez"
	allRequests = "JWKS, metadata, client_credentials, token for a user, login, refresh, introspection, revocation, list of sessions, /livez, /readyz"
)

// TestOutages checks the behavior in docs/operations.md#failure-modes, for a running replica
// and one that starts during the outage. Both must recover fully without a restart, so that
// a client can retry a refresh that got 503 with the same refresh token.
func TestOutages(t *testing.T) {
	t.Parallel()
	integration.OnlyOn(t, integration.Docker, integration.Process) // seals Vault
	cacheFile := filepath.Join(t.TempDir(), "jwks.json")
	withCache := "cache_file: " + cacheFile + ", "
	// keysSettings is prepended to the keys section of each replica as it starts.
	keysSettings := withCache
	stack := integration.New(t, &integration.Options{EditConfig: func(config string) string {
		return strings.Replace(config, "keys: {", "keys: {"+keysSettings, 1)
	}})
	running := stack.Signet(0)
	integration.Eventually(t, 20*time.Second, "the JWKS is in the cache file", func() bool {
		_, err := os.Stat(cacheFile)
		return err == nil
	})

	for name, outage := range map[string]struct {
		begin, end        func()
		running, starting string // requests that each replica serves
		settings          string // keysSettings of the starting replica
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
		"Redis is unreachable, new replica requires the revocation list": {
			begin: stack.RedisLink.Cut, end: stack.RedisLink.Restore,
			running: withoutRedis, starting: withoutKeys, settings: "require_revoked_list: true, ",
		},
	} {
		t.Run(name, func(t *testing.T) {
			var tokens userTokens
			tokens.access, tokens.refresh = running.StartSession(t, stack.Demo, "user:alice")
			_, tokens.toRevoke = running.StartSession(t, stack.Demo, "user:alice")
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

// userTokens are the tokens that servedBy presents repeatedly. That works because a refresh
// token can be reused for 30 seconds (refresh.grace) and revocation is idempotent.
type userTokens struct{ access, refresh, toRevoke string }

// wantServed waits until a replica serves exactly the requests in want.
func wantServed(t *testing.T, stack *integration.Stack, s *integration.Signet, tokens userTokens, want string) {
	t.Helper()
	var got string
	defer func() {
		if got != want {
			t.Errorf("%s serves\n%s, want\n%s", s.URL, got, want)
		}
	}()
	integration.Eventually(t, 30*time.Second, "the replica serves the expected requests", func() bool {
		got = servedBy(t, stack, s, tokens)
		return got == want
	})
}

// servedBy sends one request of each kind and lists those that get 200. The rest must get
// 503. It returns "" if the replica is not listening yet.
func servedBy(t *testing.T, stack *integration.Stack, s *integration.Signet, tokens userTokens) string {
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
		{"token for a user", issue(map[string]any{"subject": "user:alice"})},
		{"login", issue(map[string]any{"subject": "user:alice", "refresh": true})},
		{"refresh", s.Refresh(t, stack.Demo, tokens.refresh).Status},
		{"introspection", post("/oauth2/introspect", url.Values{"token": {tokens.access}})},
		{"revocation", post("/oauth2/revoke", url.Values{"token": {tokens.toRevoke}})},
		{"list of sessions", s.Request(t, http.MethodGet, "/v1/sessions?subject=user:alice", stack.Demo).Status},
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
