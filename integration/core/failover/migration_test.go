package failover_test

import (
	"net/http"
	"net/url"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/realtest"
)

// redisMigration migrates data between Redis servers with the commands in docs/operate/recovery.md.
type redisMigration struct {
	from, to *node
	commands []string // the documented code blocks, with these nodes' addresses
}

func newRedisMigration(t *testing.T, from, to *node) *redisMigration {
	t.Helper()
	_, err := exec.LookPath("redis-cli")
	harness.Need(t, err == nil, "redis-cli")
	addrReplacer := strings.NewReplacer(
		"redis-cli -h old.example.com", "redis-cli -p "+from.port, "old.example.com 6379", "127.0.0.1 "+from.port,
		"redis-cli -h new.example.com", "redis-cli -p "+to.port, "new.example.com 6379", "127.0.0.1 "+to.port,
	)
	m := &redisMigration{from: from, to: to}
	for _, block := range doctest.Read(t, "docs/operate/recovery.md").Section(t, "Migrate Redis to another server").Blocks("sh") {
		m.commands = append(m.commands, addrReplacer.Replace(block))
	}
	if len(m.commands) != 3 {
		t.Fatalf("docs/operate/recovery.md has %d migration code blocks, want 3", len(m.commands))
	}
	return m
}

// run runs code block n and returns its output.
func (m *redisMigration) run(t *testing.T, n int) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "sh", "-ec", m.commands[n]).CombinedOutput()
	if err != nil || strings.Contains(string(out), "ERR") {
		t.Fatalf("%s: %v\n%s", m.commands[n], err, out)
	}
	return string(out)
}

// runAll runs the whole migration procedure, polling wherever docs/operate/recovery.md tells the
// operator to wait.
func (m *redisMigration) runAll(t *testing.T) {
	t.Helper()
	harness.Eventually(t, 30*time.Second, "the new server is a replica", func() bool {
		return strings.Contains(m.run(t, 0), "master_link_status:up")
	})
	harness.Eventually(t, 30*time.Second, "the replication offsets match", func() bool {
		offsets := regexp.MustCompile(`_repl_offset:(\d+)`).FindAllStringSubmatch(m.run(t, 1), -1)
		return len(offsets) == 2 && offsets[0][1] == offsets[1][1]
	})
	m.run(t, 2)
}

// revokedSession holds the tokens of a user who has logged out.
type revokedSession struct{ access, refresh string }

// logOut creates a session and revokes it, retrying on errors. It returns nil if the
// session could not be created, or if l was stopped before the revocation succeeded.
func (l *sessionLoad) logOut() *revokedSession {
	var revoked revokedSession
	for _, replica := range l.balancer.replicas {
		r, err := replica.TryPostJSON("/v1/tokens", l.balancer.client, map[string]any{"subject": "user:bob", "refresh": true})
		if err == nil && r.Status == http.StatusOK {
			revoked.access, _ = r.JSON["access_token"].(string)
			revoked.refresh, _ = r.JSON["refresh_token"].(string)
			break
		}
	}
	if revoked.refresh == "" {
		return nil
	}
	for tick := time.Tick(requestInterval); !l.stopped.Load(); <-tick {
		if l.balancer.post("/oauth2/revoke", url.Values{"token": {revoked.refresh}}) != nil {
			return &revoked
		}
	}
	return nil
}

// TestLongRedisMigration follows docs/operate/recovery.md to migrate to another Redis server while
// callers log in, refresh and log out. The migration must not lose any sessions. A logout
// must take effect on every Signet replica, including a replica that still uses the old
// Redis server.
func TestLongRedisMigration(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	from, to := newNode(t, "redis-old"), newNode(t, "redis-new")
	migration := newRedisMigration(t, from, to)
	stack := harness.New(t, &harness.Options{Replicas: 2, RedisServers: &harness.RedisServers{Addresses: []string{from.addr()}}})
	first, second := stack.Signet(0), stack.Signet(1)
	l := &sessionLoad{balancer: &balancer{client: stack.Demo, replicas: []*harness.Signet{first, second}}}
	for i := range numCallers {
		_, token := first.StartSession(t, stack.Demo, "user:"+strconv.Itoa(i))
		l.wg.Go(func() { l.run(token) })
	}
	var revoked []*revokedSession
	l.wg.Go(func() {
		for !l.stopped.Load() {
			if session := l.logOut(); session != nil {
				revoked = append(revoked, session)
			}
		}
	})
	t.Cleanup(func() {
		l.stopped.Store(true)
		l.wg.Wait()
	})

	l.waitRefreshes(t)
	access, refresh := first.StartSession(t, stack.Demo, "user:alice")
	migration.runAll(t)
	useNewRedis := func(i int) {
		config := stack.Config(i)
		testutil.WriteFile(t, config, strings.ReplaceAll(string(testutil.ReadFile(t, config)), from.addr(), to.addr()))
		stack.Restart(t, stack.Signet(i))
	}
	useNewRedis(0)
	// The old server is now a Redis replica, so requests can receive a 503 until Signet has read the log.
	activeOnOld := func(want bool) func() bool {
		return func() bool {
			return second.Post(t, "/oauth2/introspect", stack.Demo, url.Values{"token": {access}}).JSON["active"] == want
		}
	}
	harness.Eventually(t, 30*time.Second, "the session is active on the Signet replica that uses the old Redis", activeOnOld(true))
	harness.Eventually(t, 30*time.Second, "the logout is acknowledged", func() bool {
		return first.Post(t, "/oauth2/revoke", stack.Demo, url.Values{"token": {refresh}}).Status == http.StatusOK
	})
	harness.Eventually(t, 10*time.Second, "the logout takes effect on the Signet replica that uses the old Redis", activeOnOld(false))
	useNewRedis(1)
	from.child.Kill()
	l.waitRefreshes(t)
	l.stopped.Store(true)
	l.wg.Wait()

	t.Logf("%d refreshes, %d of %d sessions lost, longest wait %v, %d logouts",
		l.refreshed.Load(), l.lostSessions.Load(), numCallers, l.longestWait.Round(time.Millisecond), len(revoked))
	if l.lostSessions.Load() > 0 {
		t.Errorf("%d sessions were lost", l.lostSessions.Load())
	}
	if len(revoked) == 0 {
		t.Error("no logout was confirmed")
	}
	for _, session := range revoked {
		if first.Active(t, stack.Demo, session.access) {
			t.Error("access token is active after logout")
		}
		if r := second.Refresh(t, stack.Demo, session.refresh); r.Status != http.StatusBadRequest {
			t.Errorf("refresh after logout: got status %d, want 400", r.Status)
		}
	}
}
