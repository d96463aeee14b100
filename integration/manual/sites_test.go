package manual

import (
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

const availabilityPage = "docs/high-availability.md"

// TestDocumentedTwoSiteRevocation runs the revocation commands in docs/high-availability.md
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
	revokeSessions, revokeKeys, _ := strings.Cut(doctest.Read(t, availabilityPage).BlockWith(t, "berlin.yaml", "\n", " --yes\n"), "\n")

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

// TestDocumentedRedisPromotion checks that the command in docs/high-availability.md makes a
// Redis replica writable. The failover tests cover the effect on sessions.
func TestDocumentedRedisPromotion(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	harness.NeedProgram(t, "redis-server", "redis-server", "--version")
	harness.NeedProgram(t, "redis-tools", "redis-cli", "--version")
	berlin, paris := harness.NewRedis(t), harness.NewRedis(t)
	host, berlinPort, _ := net.SplitHostPort(berlin.Addr)
	if err := paris.Client.Do(t.Context(), "REPLICAOF", host, berlinPort).Err(); err != nil {
		t.Fatal(err)
	}
	_, parisPort, _ := net.SplitHostPort(paris.Addr)
	newTerminal(t, t.TempDir()).run(t, doctest.Read(t, availabilityPage).BlockWith(t, "redis-cli", "redis.paris.example.com", host+" -p "+parisPort))
	if err := paris.Client.Set(t.Context(), "key", "value", 0).Err(); err != nil {
		t.Errorf("writing after the promotion: %v", err)
	}
}
