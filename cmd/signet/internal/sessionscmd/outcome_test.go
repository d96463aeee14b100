package sessionscmd

import (
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

const unusedRedis = "no replica reports to the Redis at"

func TestRevokeClaimsNoEffectIfNoReplicaReports(t *testing.T) {
	for name, slip := range map[string]func(*sessionsFixture){
		"stopped replicas": (*sessionsFixture).stopReplicas,
		"another name": func(f *sessionsFixture) {
			testutil.WriteFile(f.t, f.config, "name: shop\n"+string(testutil.ReadFile(f.t, f.config)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSessionsFixture(t)
			slip(f)
			check := func(code int, flags string) {
				t.Helper()
				stdout, stderr := f.sessions(code, strings.Fields("revoke "+flags)...)
				expect.Equal(t, flags+": mentions of the replicas", strings.Count(stderr, unusedRedis), 1)
				expect.Equal(t, flags+": claims an effect", strings.Contains(stderr, "in effect"), false)
				expect.Equal(t, flags+": claims to revoke tokens", strings.Contains(stdout, "is also revoked"), false)
			}

			check(clitest.ExitOK, "--client orders --dry-run")
			check(clitest.ExitOK, "--subject user:alice --yes")
			check(clitest.ExitFailed, "--client orders --yes")
			check(clitest.ExitFailed, "--client ordres --yes")
			check(clitest.ExitFailed, "--sid 47DEQpj8HBSa-_TImW-5JA --yes")

			f.vault.Seal(true)
			check(clitest.ExitFailed, "--subject user:alice --yes")
		})
	}
}

func TestRevokeFailsOnlyIfNoSiteKnowsTheSession(t *testing.T) {
	const unknown, complaint = "47DEQpj8HBSa-_TImW-5JA", "no such session, live or ended: 47DEQpj8HBSa-_TImW-5JA;"
	first, second := newSessionsFixture(t), newSessionsFixture(t)
	_, sid := second.login("user:alice", "login", "")
	_, other := second.login("user:bob", "login", "")
	revoke := func(code int, sids string) (stderr string) {
		t.Helper()
		_, stderr = second.sessions(code, "revoke", "--yes", "--sid="+sids, "--config", first.config)
		return stderr
	}

	for _, attempt := range []string{"live", "ended"} {
		expect.Equal(t, attempt+": a complaint", strings.Contains(revoke(clitest.ExitOK, sid), "no such session"), false)
	}
	for range 2 { // the first attempt must not make the ID known
		clitest.WantContains(t, revoke(clitest.ExitFailed, unknown), complaint)
	}
	expect.Equal(t, "entries in the log", second.logged(), 2)
	clitest.WantContains(t, revoke(clitest.ExitOK, other+","+unknown), "warning: Redis has "+complaint)

	first.redis.SetError("LOADING Redis is loading the dataset in memory")
	expect.Equal(t, "a complaint while a site is down", strings.Contains(revoke(clitest.ExitFailed, unknown), complaint), false)
}

func TestRevokeSucceedsIfOneSiteKnowsTheName(t *testing.T) {
	first, second := newSessionsFixture(t), newSessionsFixture(t)
	first.deploy("clients: []")

	second.sessions(clitest.ExitOK, "revoke", "--yes", "--subject", "user:eve", "--config", first.config)
	second.sessions(clitest.ExitFailed, "revoke", "--yes", "--subject", "eve", "--config", first.config)
}
