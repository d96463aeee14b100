package manual

import (
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/redisconn"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/redistest"
)

const multiSitePage = "docs/multi-site.md"

// TestDocumentedTwoSiteRevocation runs the revocation commands in docs/multi-site.md
// against two sites that share a Vault and have independent Redis servers.
func TestDocumentedTwoSiteRevocation(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker) // the External backend has only one Redis
	redisReplacer := strings.NewReplacer()
	stack := harness.New(t, &harness.Options{RetryOn503: true, EditConfig: func(config string) string { return redisReplacer.Replace(config) }})
	redisReplacer = strings.NewReplacer(`"`+stack.RedisLink.Addr+`"`, `"`+harness.NewRedis(t).Addr+`"`)
	stack.StartSignet(t).WaitReady(t)
	term := newTerminal(t, filepath.Dir(stack.Config(0))).withVault(stack.Vault, stack.Vault.NewToken(t, "signet-key-operator"))

	type site struct {
		name                    string
		signet                  *harness.Signet
		aliceRefresh, bobAccess string
	}
	sites := []*site{{name: "berlin"}, {name: "paris"}}
	for i, s := range sites {
		testutil.WriteFile(t, filepath.Join(term.dir, s.name+".yaml"), testutil.ReadFile(t, stack.Config(i)))
		s.signet = stack.Signet(i)
		_, s.aliceRefresh = s.signet.StartSession(t, stack.Demo, "user:alice")
		s.bobAccess, _ = s.signet.StartSession(t, stack.Demo, "user:bob")
	}
	// Add --yes, because the commands cannot prompt for confirmation without a terminal.
	revokeSessions, revokeKeys, _ := strings.Cut(doctest.Read(t, multiSitePage).BlockWith(t, "berlin.yaml", "\n", " --yes\n"), "\n")

	term.run(t, revokeSessions)
	for _, s := range sites {
		s.signet.Refresh(t, stack.Demo, s.aliceRefresh).WantError(t, http.StatusBadRequest, "invalid_grant")
		if !s.signet.Active(t, stack.Demo, s.bobAccess) {
			t.Errorf("%s: another user's token was revoked", s.name)
		}
	}

	term.run(t, revokeKeys)
	for _, s := range sites {
		revokedKID := harness.KID(t, s.bobAccess)
		harness.Eventually(t, time.Minute, s.name+" replaces the revoked key", func() bool {
			kids, err := s.signet.TryKIDs()
			return err == nil && len(kids) > 0 && !slices.Contains(kids, revokedKID)
		})
		if s.signet.Active(t, stack.Demo, s.bobAccess) {
			t.Errorf("%s: a token signed by the revoked key is active", s.name)
		}
		if harness.KID(t, awaitToken(t, s.signet, stack.Demo)) == revokedKID {
			t.Errorf("%s signs with the revoked key", s.name)
		}
	}
}

// awaitToken polls until the replica issues a token to client.
func awaitToken(t *testing.T, signet *harness.Signet, client harness.Client) string {
	t.Helper()
	var resp harness.Response
	harness.Eventually(t, time.Minute, "the replica issues a token", func() bool {
		var err error
		resp, err = signet.TryPost("/oauth2/token", client, url.Values{"grant_type": {"client_credentials"}})
		return err == nil && resp.Status != http.StatusServiceUnavailable
	})
	return resp.Want(t, http.StatusOK).String(t, "access_token")
}

// TestDocumentedRedisPromotion fails over and back with the commands in
// docs/multi-site.md. Roles and data must survive a restart after each change. The
// failover tests cover the effect on sessions.
func TestDocumentedRedisPromotion(t *testing.T) {
	t.Parallel()
	harness.NeedProgram(t, "redis-tools", "redis-cli", "--version")
	const config = "bind 127.0.0.1\nport PORT\ndir \"DIR\"\nsave 3600 1\nrepl-diskless-sync-delay 0\n"
	berlin := redistest.StartConfigured(t, config)
	paris := redistest.StartConfigured(t, config+"replicaof 127.0.0.1 "+berlin.Port+"\n")
	addresses := strings.NewReplacer(
		"redis.berlin.example.com 6379", "127.0.0.1 "+berlin.Port, "redis.berlin.example.com", "127.0.0.1 -p "+berlin.Port,
		"redis.paris.example.com 6379", "127.0.0.1 "+paris.Port, "redis.paris.example.com", "127.0.0.1 -p "+paris.Port)
	run := func(text string) {
		t.Helper()
		newTerminal(t, t.TempDir()).run(t, addresses.Replace(doctest.Read(t, multiSitePage).BlockWith(t, text)))
	}
	await := func(server *redistest.Process, want string, command ...any) {
		t.Helper()
		client := redistest.Open(t, redisconn.Config{Addresses: []string{server.Addr}})
		harness.Eventually(t, time.Minute, "Redis responds with "+want, func() bool {
			reply, _ := client.Do(t.Context(), command...).Text()
			return strings.Contains(reply, want)
		})
	}

	berlin.Kill(t)
	run("paris.example.com REPLICAOF NO ONE")
	await(paris, "OK", "SET", "session", "revoked")
	berlin.Restart(t)
	paris.Stop(t)
	paris.Restart(t)
	await(paris, "role:master", "INFO", "replication")

	run("REPLICAOF redis.paris.example.com")
	await(berlin, "master_link_status:up", "INFO", "replication")
	await(paris, "OK", "CLIENT", "PAUSE", 60_000, "WRITE")
	run("CLIENT UNPAUSE")
	for _, server := range []*redistest.Process{paris, berlin} {
		server.Stop(t)
		server.Restart(t)
	}
	await(berlin, "role:master", "INFO", "replication")
	await(paris, "master_link_status:up", "INFO", "replication")
	await(berlin, "revoked", "GET", "session")
}
