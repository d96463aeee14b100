package failover_test

import (
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"signet/integration"
	"signet/testutil/filetest"
)

// redisMove moves the data of one Redis to another by the commands of docs/redis.md.
type redisMove struct {
	from, to *node
	commands []string // the code blocks of the page's section, with the addresses of both nodes
}

// newRedisMove reads the commands of the page.
func newRedisMove(t *testing.T, from, to *node) *redisMove {
	t.Helper()
	_, err := exec.LookPath("redis-cli")
	integration.Need(t, err == nil, "redis-cli")
	page := string(filetest.Read(t, filepath.Join(integration.Root(), "docs", "redis.md")))
	_, section, _ := strings.Cut(page, "\n## Move to another server\n")
	section, _, _ = strings.Cut(section, "\n## ")
	withAddresses := strings.NewReplacer(
		"redis-cli -h old.example.com", "redis-cli -p "+from.port, "old.example.com 6379", "127.0.0.1 "+from.port,
		"redis-cli -h new.example.com", "redis-cli -p "+to.port, "new.example.com 6379", "127.0.0.1 "+to.port,
	)
	m := &redisMove{from: from, to: to}
	for _, block := range regexp.MustCompile("(?ms)^ *```sh\n(.*?)^ *```$").FindAllStringSubmatch(section, -1) {
		m.commands = append(m.commands, withAddresses.Replace(block[1]))
	}
	if len(m.commands) != 3 {
		t.Fatalf("docs/redis.md has %d blocks of commands for a move, want 3", len(m.commands))
	}
	return m
}

// run runs the n-th block of commands, and returns what they print.
func (m *redisMove) run(t *testing.T, n int) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "sh", "-ec", m.commands[n]).CombinedOutput()
	if err != nil || strings.Contains(string(out), "ERR") {
		t.Fatalf("%s: %v\n%s", m.commands[n], err, out)
	}
	return string(out)
}

// takeSteps runs all commands, and repeats those that the page wants repeated.
func (m *redisMove) takeSteps(t *testing.T) {
	t.Helper()
	integration.Eventually(t, 30*time.Second, "the new server is a replica", func() bool {
		return strings.Contains(m.run(t, 0), "master_link_status:up")
	})
	integration.Eventually(t, 30*time.Second, "both numbers are equal", func() bool {
		offsets := regexp.MustCompile(`_repl_offset:(\d+)`).FindAllStringSubmatch(m.run(t, 1), -1)
		return len(offsets) == 2 && offsets[0][1] == offsets[1][1]
	})
	m.run(t, 2)
}

// endedSession has the tokens of a user who has logged out.
type endedSession struct{ access, refresh string }

// logOut begins a session and ends it. If the logout gets no answer, or 503, it is repeated. logOut returns nil
// if there was no session, or if the load was stopped before a logout succeeded.
func (l *sessionLoad) logOut() *endedSession {
	var ended endedSession
	for _, replica := range l.balancer.replicas {
		r, err := replica.TryPostJSON("/v1/tokens", l.balancer.client, map[string]any{"subject": "user:leaving", "refresh": true})
		if err == nil && r.Status == http.StatusOK {
			ended.access, _ = r.JSON["access_token"].(string)
			ended.refresh, _ = r.JSON["refresh_token"].(string)
			break
		}
	}
	if ended.refresh == "" {
		return nil
	}
	for tick := time.Tick(pace); !l.stopped.Load(); <-tick {
		if l.balancer.post("/oauth2/revoke", url.Values{"token": {ended.refresh}}) != nil {
			return &ended
		}
	}
	return nil
}

// TestLongMoveRedis moves the sessions to another Redis, as docs/redis.md says, while callers refresh their
// sessions and others log in and out. No session may be lost. After a logout a session must be over at every
// replica of Signet, also at one that still uses the old Redis.
func TestLongMoveRedis(t *testing.T) {
	parallelUnlessSoak(t)
	from, to := newNode(t, "redis-old"), newNode(t, "redis-new")
	move := newRedisMove(t, from, to)
	stack := integration.New(t, &integration.Options{Replicas: 2, RedisServers: &integration.RedisServers{Addresses: []string{from.addr()}}})
	first, second := stack.Signet(0), stack.Signet(1)
	l := &sessionLoad{balancer: &balancer{client: stack.Demo, replicas: []*integration.Signet{first, second}}}
	for i := range callers {
		_, token := first.Pair(t, stack.Demo, "user:"+strconv.Itoa(i))
		l.running.Go(func() { l.run(token) })
	}
	var ended []*endedSession
	l.running.Go(func() {
		for !l.stopped.Load() {
			if session := l.logOut(); session != nil {
				ended = append(ended, session)
			}
		}
	})
	t.Cleanup(func() {
		l.stopped.Store(true)
		l.running.Wait()
	})

	l.waitRefreshes(t)
	access, refresh := first.Pair(t, stack.Demo, "user:alice")
	move.takeSteps(t)
	useNewRedis := func(i int) {
		config := stack.Config(i)
		filetest.Write(t, config, strings.ReplaceAll(string(filetest.Read(t, config)), from.addr(), to.addr()))
		stack.Restart(t, stack.Signet(i))
	}
	useNewRedis(0)
	first.Post(t, "/oauth2/revoke", stack.Demo, url.Values{"token": {refresh}}).Want(t, http.StatusOK)
	integration.Eventually(t, 10*time.Second, "the logout counts at the replica that uses the old server", func() bool { return !second.Active(t, stack.Demo, access) })
	useNewRedis(1)
	from.child.Kill()
	l.waitRefreshes(t)
	l.stopped.Store(true)
	l.running.Wait()

	t.Logf("%d refreshes, %d of %d sessions lost, the longest wait %v; %d logouts",
		l.refreshed.Load(), l.lostSessions.Load(), callers, l.longestWait.Round(time.Millisecond), len(ended))
	if l.lostSessions.Load() > 0 {
		t.Errorf("%d sessions were lost", l.lostSessions.Load())
	}
	for _, session := range ended {
		if first.Active(t, stack.Demo, session.access) {
			t.Error("an access token is active after the logout")
		}
		if r := second.Refresh(t, stack.Demo, session.refresh); r.Status != http.StatusBadRequest {
			t.Errorf("a refresh after the logout: status %d, want 400", r.Status)
		}
	}
}
