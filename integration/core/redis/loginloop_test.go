package redis_test

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/redis/redisconn"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/realtest"
	"signet/testutil/redistest"
)

// TestLoginLoop lets one client fill the example Redis, and follows the alert's runbook.
func TestLoginLoop(t *testing.T) {
	t.Parallel()
	install := newInstallation(t, releasedFiles)
	process := redistest.StartConfigured(t, install.config(t, currentFiles+"/redis.conf"))
	primary := &redisServer{Process: process, admin: install.openAdmin(t, process.Addr)}
	t.Cleanup(func() { _ = primary.admin.Close() })
	newLoginLoop(t, install.signetConfig(process.Addr), primary).run(t)
}

func TestLongLoginLoopWithCluster(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	config, primaries := startPrimaries(t, releasedFiles)
	newLoginLoop(t, config, primaries...).run(t)
}

func TestLongLoginLoopWithSentinelAndPreviousRelease(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	previous := harness.PreviousBinary(t)
	s := startSentinels(t, releasedFiles)
	l := newLoginLoop(t, s.config, s.servers[0])
	l.stack.Binary = previous
	l.peer = l.stack.StartSignet(t)
	l.peer.WaitReady(t)
	l.run(t)
}

// A loginLoop is an incident in which the client demo logs one user in again and again.
type loginLoop struct {
	stack     *harness.Stack
	primaries []*redisServer
	replica   *harness.Signet
	peer      *harness.Signet // starts, verifies and ends the bystanders' sessions; may be replica
	// bystanders holds the refresh tokens of the other client's users, who must notice nothing.
	bystanders []string
}

func newLoginLoop(t *testing.T, c redisconn.Config, primaries ...*redisServer) *loginLoop {
	t.Helper()
	options := stackOptions(t, c)
	options.Audit, options.RetryOn503 = true, true
	stack := harness.New(t, options)
	return &loginLoop{stack: stack, primaries: primaries, replica: stack.Signet(0), peer: stack.Signet(0)}
}

func (l *loginLoop) run(t *testing.T) {
	t.Helper()
	for i := range 8 {
		name := fmt.Sprint("user:", i)
		if i == 0 {
			name = subject // the looping user also has a session at the other client
		}
		_, token := l.peer.StartSession(t, l.stack.Other, name)
		l.bystanders = append(l.bystanders, token)
	}
	_, sameClient := l.replica.StartSession(t, l.stack.Demo, "user:bob")
	l.serveBystanders(t)
	l.loopUntilAlert(t)
	l.serveBystanders(t)
	l.loopUntilFull(t)

	full := l.storedBytes(t)
	l.serveBystanders(t)
	if now := l.storedBytes(t); now > full {
		t.Errorf("refreshes grew the sessions from %v to %v bytes", full, now)
	}
	runbook := doctest.Read(t, "docs/operate/alerts.md").Section(t, "SignetRedisFilling")
	l.findAndRevoke(t, runbook)
	freed := 1 - l.storedBytes(t)/full
	t.Logf("the revocation freed %.0f%% of %v bytes", 100*freed, full)
	if freed < 0.25 {
		t.Error("want at least a quarter")
	}
	l.replica.Refresh(t, l.stack.Demo, sameClient).Want(t, http.StatusOK)
	l.serveBystanders(t)

	var raise []any
	for _, word := range strings.Fields(runbook.BlockWith(t, "CONFIG SET"))[1:] {
		raise = append(raise, word)
	}
	for _, primary := range l.primaries {
		primary.do(t, raise...)
	}
	l.replica.StartSession(t, l.stack.Demo, subject)
	testutil.PollUntil(t, time.Minute, "the alert clears", func() bool { return !l.alerting(t) })
	for _, token := range l.bystanders {
		l.peer.Refresh(t, l.stack.Other, token).Want(t, http.StatusOK)
	}
	l.wantCleanLogs(t)
}

// serveBystanders refreshes and verifies each bystander's session, and logs the last one out.
func (l *loginLoop) serveBystanders(t *testing.T) {
	t.Helper()
	var access string
	for i, token := range l.bystanders {
		response := l.replica.Refresh(t, l.stack.Other, token).Want(t, http.StatusOK)
		access, l.bystanders[i] = response.String(t, "access_token"), response.String(t, "refresh_token")
		l.verify(t, access).Want(t, http.StatusNoContent)
	}
	last := len(l.bystanders) - 1
	l.peer.Post(t, "/oauth2/revoke", l.stack.Other, url.Values{"token": {l.bystanders[last]}}).Want(t, http.StatusOK)
	l.verify(t, access).Want(t, http.StatusUnauthorized)
	l.bystanders = l.bystanders[:last]
}

func (l *loginLoop) verify(t *testing.T, token string) harness.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, l.peer.URL+"/v1/verify?audience=https://api.example.com", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+token)
	response, err := l.peer.Send(req)
	if err != nil {
		t.Fatal(err)
	}
	return response
}

var loopRequest = map[string]any{"subject": subject, "refresh": true}

func (l *loginLoop) startSessions(t *testing.T) {
	t.Helper()
	l.replica.WithoutRetries().PostJSON(t, "/v1/tokens", l.stack.Demo, map[string]any{"tokens": slices.Repeat([]any{loopRequest}, 20)})
}

// loopUntilAlert limits only the first primary, so a cluster's average stays low.
func (l *loginLoop) loopUntilAlert(t *testing.T) {
	t.Helper()
	for range 10 { // also opens the connections, whose buffers count as memory
		l.startSessions(t)
	}
	limit := numberAfter(t, l.primaries[0].admin.Info(t.Context(), "memory").Val(), "\nused_memory:") / 0.75
	if l.alerting(t) {
		t.Fatal("the alert fires with the example's limit")
	}
	l.primaries[0].do(t, "CONFIG", "SET", "maxmemory", int(limit))
	testutil.PollUntil(t, 3*time.Minute, "the alert's threshold is reached", func() bool {
		// Pause the loop, which would otherwise fill Redis between two measurements.
		if share, _ := redisconn.MemoryUse(t.Context(), l.primaries[0].admin); share < 0.83 {
			l.startSessions(t)
		}
		return l.alerting(t) && strings.Contains(l.replica.Ops(t, "/status"), "new sessions fail at 100%")
	})
	l.replica.StartSession(t, l.stack.Other, "user:late")
}

func (l *loginLoop) loopUntilFull(t *testing.T) {
	t.Helper()
	testutil.PollUntil(t, 3*time.Minute, "Redis rejects a write", func() bool {
		l.startSessions(t)
		return strings.Contains(l.primaries[0].admin.Info(t.Context(), "errorstats").Val(), "errorstat_OOM")
	})
	for _, primary := range l.primaries {
		primary.do(t, "CONFIG", "SET", "maxmemory", 1) // so that shrinking buffers make no room
	}
	l.replica.WithoutRetries().PostJSON(t, "/v1/tokens", l.stack.Other, loopRequest).Want(t, http.StatusServiceUnavailable)
	testutil.PollUntil(t, time.Minute, "/status reports a full Redis", func() bool {
		return l.alerting(t) && strings.Contains(l.replica.Ops(t, "/status"), "Only new sessions fail")
	})
}

// alerting compares the replica's gauge with the threshold in alerts.yaml.
func (l *loginLoop) alerting(t *testing.T) bool {
	t.Helper()
	const metric = "signet_redis_memory_used_ratio"
	threshold := numberAfter(t, doctest.Read(t, "deploy/prometheus/alerts.yaml").Text, metric+".* >= ")
	return numberAfter(t, l.replica.Ops(t, "/metrics"), "\n"+metric+" ") >= threshold
}

func (l *loginLoop) findAndRevoke(t *testing.T, runbook doctest.Page) {
	t.Helper()
	run := func(command string, flags ...string) string {
		t.Helper()
		args := slices.Concat(strings.Fields(command)[1:], flags, []string{"--config", l.stack.Config(0)})
		return harness.Command{}.Run(t, args...).Want(t, 0).Output()
	}
	count, list, _ := strings.Cut(strings.TrimSpace(runbook.BlockWith(t, "sessions list", "login", l.stack.Demo.ID)), "\n")
	if out := run(count); numberAfter(t, out, "\ndemo +") < 10*numberAfter(t, out, "\nother +") {
		t.Errorf("the looping client does not stand out:\n%s", out)
	}
	if out := run(list); strings.Count(out, subject) < 10 {
		t.Errorf("the looping user does not stand out:\n%s", out)
	}
	run(runbook.BlockWith(t, "sessions revoke", "login", l.stack.Demo.ID), "--yes")
	if out := run(count); numberAfter(t, out, "\ndemo +") != 1 {
		t.Errorf("want only the session of the client's other user:\n%s", out)
	}
}

// storedBytes returns the size of the sessions and their indexes. Unlike used_memory, it does
// not vary with the connections' buffers.
func (l *loginLoop) storedBytes(t *testing.T) (total float64) {
	t.Helper()
	for _, primary := range l.primaries {
		for _, key := range primary.admin.Keys(t.Context(), "signet:[suc]:*").Val() {
			total += float64(primary.admin.MemoryUsage(t.Context(), key, 0).Val())
		}
	}
	if total == 0 {
		t.Fatal("Redis holds no sessions")
	}
	return total
}

func (l *loginLoop) wantCleanLogs(t *testing.T) {
	t.Helper()
	for _, primary := range l.primaries {
		if denied := readDenials(t, primary.admin, "signet"); len(denied) > 0 {
			t.Errorf("the released ACL denied %v", denied)
		}
	}
	args := []string{"audit", "reconcile", "--config", l.stack.Config(0)}
	for i := range l.stack.Replicas() {
		l.stack.Signet(i).Stop(t)
		args = append(args, "--records", l.stack.Records(i))
	}
	args = append(args, "--vault-log", l.stack.Vault.AuditLog(t))
	harness.Command{VaultToken: l.stack.Vault.NewToken(t, "signet-auditor")}.Run(t, args...).Want(t, 0, "no findings")
}

// numberAfter returns the number that follows the first match of pattern in text.
func numberAfter(t *testing.T, text, pattern string) float64 {
	t.Helper()
	match := regexp.MustCompile(pattern + `([0-9.e+-]+)`).FindStringSubmatch(text)
	if match == nil {
		t.Fatalf("no number follows %q in:\n%s", pattern, text)
	}
	n, err := strconv.ParseFloat(match[1], 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}
