package sessionscmd

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/revocationlog"
	"signet/vaultkeys/vaulttest"
)

func readLog(t *testing.T, vault *vaulttest.Fake) (*revocationlog.Log, *revocationlog.Head) {
	t.Helper()
	log := revocationlog.New(revocationlog.Config{Vault: vault, Path: "signet-revocations/data/log"})
	head, err := log.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return log, head
}

// logged returns the number of entries in the revocation log.
func (f *sessionsFixture) logged() int {
	f.t.Helper()
	log, _ := readLog(f.t, f.vault)
	entries, more, err := log.NewReader().Next(f.t.Context())
	if err != nil || more {
		f.t.Fatalf("got error %v and more = %t, want one segment", err, more)
	}
	return len(entries)
}

func TestRevokeTakesEffectButFailsWithoutVault(t *testing.T) {
	f := newSessionsFixture(t)
	first, firstSID := f.login("user:alice", "login", "")
	second, secondSID := f.login("user:bob", "login", "")
	args := []string{"revoke", "--yes", "--sid=" + firstSID + "," + secondSID}

	f.vault.Seal(true)
	_, stderr := f.sessions(clitest.ExitFailed, args...)
	clitest.WantContains(t, stderr, "in effect, but only Redis has it", "run the command again once Vault")
	expect.Equal(t, "a session is active", f.isActive(first) || f.isActive(second), false)

	f.vault.Seal(false)
	f.sessions(clitest.ExitOK, args...)
	expect.Equal(t, "entries in the log", f.logged(), 2)
}

func TestRevokeTakesEffectButFailsWithoutRedis(t *testing.T) {
	f := newSessionsFixture(t)
	_, sid := f.login("user:alice", "login", "")
	f.redis.Close()

	for i, flag := range []string{"--sid=" + sid, "--subject=user:alice", "--client=login"} {
		_, stderr := f.sessions(clitest.ExitFailed, "revoke", "--yes", flag)
		clitest.WantContains(t, stderr, "takes effect within 10s", "run the command again once Redis")
		expect.Equal(t, "entries in the log after "+flag, f.logged(), i+1)
	}

	f.sessions(clitest.ExitFailed, "revoke", "--dry-run", "--subject=user:bob")
	expect.Equal(t, "entries in the log at the end", f.logged(), 3)
}

func TestRevokeChecksTheNameDuringAnOutage(t *testing.T) {
	for name, fail := range map[string]func(*sessionsFixture){
		"Vault": func(f *sessionsFixture) { f.vault.Seal(true) },
		"Redis": func(f *sessionsFixture) { f.redis.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			f := newSessionsFixture(t)
			f.login("user:alice", "login", "")
			fail(f)

			_, stderr := f.sessions(clitest.ExitFailed, "revoke", "--yes", "--subject=alice")

			if !regexp.MustCompile(`including any prefix|spelling was not checked`).MatchString(stderr) {
				t.Errorf("the error does not doubt the name:\n%s", stderr)
			}
		})
	}
}

func TestRevokeChoosesItsVaultLogin(t *testing.T) {
	for name, c := range map[string]struct {
		token, denied string
		overridden    bool
		want          []string // the tokens that wrote the log
	}{
		"no token":           {want: []string{"host"}},
		"token":              {token: "operator", want: []string{"operator"}},
		"refused token":      {token: "operator", denied: "operator", want: []string{"host"}},
		"another address":    {token: "operator", overridden: true, want: []string{"host"}},
		"away from the host": {token: "operator", overridden: true, denied: "host"},
		"neither":            {token: "operator", denied: "operator host"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSessionsFixture(t)
			var mu sync.Mutex
			var writers []string
			vault := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()
				token, onLog := r.Header.Get("X-Vault-Token"), strings.Contains(r.URL.Path, "-revocations/")
				if onLog && strings.Contains(c.denied, token) {
					clitest.Respond(http.StatusForbidden, `{"errors": ["permission denied"]}`)(w, r)
					return
				}
				if onLog && r.Method != http.MethodGet {
					writers = append(writers, token)
				}
				f.vault.ServeHTTP(w, r)
			}))
			defer vault.Close()
			testutil.WriteFile(t, f.config, regexp.MustCompile(`http://\S+`).ReplaceAll(testutil.ReadFile(t, f.config), []byte(vault.URL)))
			t.Setenv("VAULT_TOKEN", c.token)
			if c.overridden {
				other := httptest.NewServer(vault.Config.Handler)
				defer other.Close()
				t.Setenv("VAULT_ADDR", other.URL)
			}

			if args := []string{"revoke", "--yes", "--client", "login"}; c.want != nil {
				f.sessions(clitest.ExitOK, args...)
			} else {
				_, stderr := f.sessions(clitest.ExitFailed, args...)
				clitest.WantContains(t, stderr, "none of this command's logins")
				expect.Equal(t, "names the policy", strings.Contains(stderr, "signet-key-operator"), !c.overridden)
				expect.Equal(t, "names the variable", strings.Contains(stderr, "unset VAULT_ADDR"), c.overridden)
			}

			mu.Lock()
			defer mu.Unlock()
			expect.Equal(t, "writers", writers, c.want)
		})
	}
}

func TestRevokeWithYesRevokesBeforeItCounts(t *testing.T) {
	f := newSessionsFixture(t)
	_, sid := f.login("user:alice", "login", "")
	revoked := false
	f.redis.Server().SetPreHook(func(_ *server.Peer, _ string, args ...string) bool {
		revoked = revoked || slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "signet:nc:") })
		if slices.Contains(args, "signet:s:"+sid) && !revoked {
			t.Error("the command read a session before it revoked the client")
		}
		return false
	})

	stdout, _ := f.sessions(clitest.ExitOK, "revoke", "--yes", "--client", "login")
	clitest.WantContains(t, stdout, "Sessions revoked: 1.")
}

func TestWithdrawnClientsSessionIsListedOnlyUnderIt(t *testing.T) {
	for name, text := range map[string]string{
		"removed":  "clients: [{id: orders}]",
		"disabled": `clients: [{id: login, enabled: false, grants: [issue, refresh_token], audiences: [api], scopes: [profile], subjects: ["user:*"]}]`,
	} {
		t.Run(name, func(t *testing.T) {
			f := newSessionsFixture(t)
			_, sid := f.login("user:alice", "login", "")
			f.deploy(text)

			bySubject, _ := f.sessions(clitest.ExitOK, "list", "--subject", "user:alice")
			byClient, _ := f.sessions(clitest.ExitOK, "list", "--client", "login")
			plan, _ := f.sessions(clitest.ExitOK, "revoke", "--subject", "user:alice", "--dry-run")

			expect.Equal(t, "listed for its user", strings.Contains(bySubject, sid), false)
			clitest.WantContains(t, byClient, sid)
			clitest.WantContains(t, plan, "(1 active)")
		})
	}
}

func TestListShowsOnlyWhatReplicasHonor(t *testing.T) {
	f := newSessionsFixture(t)
	start := time.Now().Add(-time.Hour).Truncate(time.Second).UTC()
	f.redis.SetTime(start)
	_, old := f.login("user:alice", "login", "")
	f.redis.SetTime(start.Add(50 * time.Minute))
	_, recent := f.login("user:alice", "login", "")
	f.redis.SetTime(start.Add(time.Hour))
	f.deploy(`clients: [{id: login, grants: [issue, refresh_token], audiences: [api], scopes: [profile], subjects: ["user:*"], idle: 30m}]`)

	stdout, _ := f.sessions(clitest.ExitOK, "list", "--subject", "user:alice", "-o", "json")
	expect.Equal(t, "the idle session is listed", strings.Contains(stdout, old), false)
	clitest.WantContains(t, stdout, recent, `"idle_expires_at": "`+start.Add(80*time.Minute).Format(time.RFC3339))

	f.stopReplicas() // the fixture's names no MAC key
	f.vault.CreateKey("signet-refresh", "hmac")
	t.Setenv("VAULT_TOKEN", "operator")
	f.sessions(clitest.ExitOK, "revoke-all", "--yes")
	stdout, _ = f.sessions(clitest.ExitOK, "list", "--subject", "user:alice", "-o", "json")
	expect.Equal(t, "a session is listed after the logout of all users", strings.Contains(stdout, recent), false)
}

func TestRevokeAllLogsItsTime(t *testing.T) {
	d := clitest.NewDeployment(t)
	args := []string{"sessions", "revoke-all", "--config", d.Config, "--yes"}

	deny(d, "signet-revocations/data/log/head")
	_, stderr := signet.Run(t, clitest.ExitFailed, args...)
	clitest.WantContains(t, stderr, "all sessions have ended, but the revocation log lacks the time")

	d.Vault.Fail(nil)
	d.Redis.Close()
	before := time.Now().UnixMilli()
	_, stderr = signet.Run(t, clitest.ExitFailed, args...)
	clitest.WantContains(t, stderr, "the key was replaced, but this command cannot confirm")
	if _, head := readLog(t, d.Vault); head.LogoutAll() < before || head.LogoutAll() > time.Now().UnixMilli() {
		t.Errorf("got the time %d, want one from %d until now", head.LogoutAll(), before)
	}
}
