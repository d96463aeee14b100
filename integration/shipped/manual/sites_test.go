package manual

import (
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
	"signet/testutil/redistest"
)

const multiSitePage = "docs/deploy/multi-site.md"

// TestDocumentedTwoSiteRevocation runs the revocation commands in docs/deploy/multi-site.md
// against two sites that share a Vault and have independent Redis servers.
func TestDocumentedTwoSiteRevocation(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker) // the External backend has only one Redis
	redisReplacer := strings.NewReplacer()
	stack := harness.New(t, &harness.Options{RetryOn503: true, EditConfig: func(config string) string { return redisReplacer.Replace(config) }})
	redisReplacer = strings.NewReplacer(`"`+stack.RedisLink.Addr+`"`, `"`+harness.NewRedis(t).Addr+`"`)
	stack.StartSignet(t).WaitReady(t)
	term := newTerminal(t, filepath.Dir(stack.Config(0))).withStack(stack, stack.Vault.NewToken(t, "signet-key-operator"))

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

// TestDocumentedRedisPromotion fails over and back with the steps in docs/deploy/multi-site.md. Roles
// and data must survive a restart of both servers after each procedure. The failover tests cover
// the effect on sessions, and so the steps that concern only Signet.
func TestDocumentedRedisPromotion(t *testing.T) {
	t.Parallel()
	harness.NeedProgram(t, "redis-tools", "redis-cli", "--version")
	for _, source := range []string{"redis.conf", "include", "command line"} {
		t.Run("replicaof in "+source, func(t *testing.T) {
			t.Parallel()
			testPromotion(t, source)
		})
	}
}

// testPromotion runs the procedures for a Paris that gets its role from source.
func testPromotion(t *testing.T, source string) {
	const config = "bind 127.0.0.1\nport PORT\ndir \"DIR\"\nsave 3600 1\nrepl-diskless-sync-delay 0\n"
	berlin := redistest.StartConfigured(t, config)
	role := "replicaof 127.0.0.1 " + berlin.Port + "\n"
	included := testutil.TempFile(t, "role.conf", role)
	var paris *redistest.Process
	switch source {
	case "redis.conf":
		paris = redistest.StartConfigured(t, config+role)
	case "include":
		paris = redistest.StartConfigured(t, config+role+`include "`+included+`"`+"\n")
	default:
		paris = redistest.StartConfigured(t, config, "--replicaof", "127.0.0.1", berlin.Port) // a restart omits the flag
	}

	page := doctest.Read(t, multiSitePage)
	paste := func(host *redistest.Process, commands string) string {
		t.Helper()
		local := strings.NewReplacer("-h redis.paris.example.com", "-p "+paris.Port,
			"-h old.example.com", "-p "+paris.Port, "old.example.com 6379", "127.0.0.1 "+paris.Port,
			"-h new.example.com", "-p "+berlin.Port, "new.example.com 6379", "127.0.0.1 "+berlin.Port,
		).Replace(redistest.OnHost(host.Port, commands))
		requireLocal(t, local)
		return RunShell(t, host.Dir, local)
	}
	saves := func(host *redistest.Process, step doctest.Page) bool {
		return !strings.Contains(paste(host, redistest.ContinueIfNotSaved(step.Commands(t))), "NOT SAVED")
	}
	await := func(server *redistest.Process, command, want string) {
		t.Helper()
		harness.Eventually(t, time.Minute, command+" returns "+want, func() bool { return strings.Contains(paste(server, "redis-cli "+command), want) })
	}

	page.Section(t, "If the active site is lost").Follow(t,
		func(doctest.Page) { berlin.Kill(t) },
		func(step doctest.Page) {
			expect.Equal(t, "Paris saves its promotion", saves(paris, step), source == "redis.conf")
		},
		func(doctest.Page) {
			if source == "include" {
				replaceInConfig(t, paris, role, "")
				testutil.WriteFile(t, included, "")
			}
		},
	)
	await(paris, "SET session revoked", "OK")
	berlin.Restart(t)
	paris.Stop(t)
	paris.Restart(t)
	await(paris, "INFO replication", "role:master")

	page.Section(t, "Fail back").Follow(t,
		func(doctest.Page) {
			migration := doctest.Read(t, "docs/operate/recovery.md").Section(t, "Migrate Redis to another server")
			paste(berlin, migration.BlockWith(t, "replicaof old.example.com"))
			await(berlin, "INFO replication", "master_link_status:up")

			pause := migration.BlockWith(t, "client pause")
			harness.Eventually(t, time.Minute, "the offsets are equal", func() bool {
				offsets := regexp.MustCompile(`_repl_offset:(\d+)`).FindAllStringSubmatch(paste(paris, pause), -1)
				return len(offsets) == 2 && offsets[0][1] == offsets[1][1]
			})
			paste(berlin, migration.BlockWith(t, "replicaof no one"))
		},
		func(step doctest.Page) {
			expect.Equal(t, "Berlin saves its role", saves(berlin, step), true)
			expect.Equal(t, "Paris saves its role", saves(paris, step), source != "include")
			if source == "include" {
				testutil.WriteFile(t, included, role)
			}
		},
		func(doctest.Page) {}, // starts Signet
	)
	for _, server := range []*redistest.Process{paris, berlin} {
		server.Stop(t)
		server.Restart(t)
	}
	await(berlin, "INFO replication", "role:master")
	await(paris, "INFO replication", "master_link_status:up")
	await(berlin, "GET session", "revoked")
}
