package keys_test

import (
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil/redistest"
)

// signal sends sig to a replica, using the PID from its log.
func signal(t *testing.T, s *harness.Signet, sig syscall.Signal) {
	t.Helper()
	match := regexp.MustCompile(`"pid":(\d+)`).FindStringSubmatch(s.Log())
	if match == nil {
		t.Fatal("the log has no pid")
	}
	pid, _ := strconv.Atoi(match[1])
	if err := syscall.Kill(pid, sig); err != nil {
		t.Fatal(err)
	}
}

// TestPausedReplicaDoesNotRevokeSession pauses a replica that has a pending refresh
// request, while the user keeps refreshing at another replica. When the paused replica
// resumes, the stale request must not revoke the session. A few seconds later, the replica
// must once again treat the old refresh token as a replay.
func TestPausedReplicaDoesNotRevokeSession(t *testing.T) {
	t.Parallel()
	stack := harness.New(t, &harness.Options{Replicas: 2})
	pausedReplica, otherReplica := stack.Signet(0), stack.Signet(1)
	_, firstToken := otherReplica.StartSession(t, stack.Demo, "user:alice")

	signal(t, pausedReplica, syscall.SIGSTOP)
	defer signal(t, pausedReplica, syscall.SIGCONT)
	start := time.Now()
	lateStatus := make(chan int, 1)
	go func() {
		resp, _ := pausedReplica.TryPost("/oauth2/token", stack.Demo, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {firstToken}})
		lateStatus <- resp.Status
	}()
	latestToken := firstToken
	refresh := func() {
		latestToken = otherReplica.Refresh(t, stack.Demo, latestToken).Want(t, http.StatusOK).String(t, "refresh_token")
	}
	refresh()
	refresh()
	harness.Eventually(t, time.Minute, "the pause is long enough to be detected", func() bool { return time.Since(start) > 2500*time.Millisecond })
	signal(t, pausedReplica, syscall.SIGCONT)

	if status := <-lateStatus; status != http.StatusServiceUnavailable {
		t.Errorf("stale request: got status %d, want 503", status)
	}
	refresh()
	harness.Eventually(t, time.Minute, "the first token is rejected", func() bool {
		return pausedReplica.Refresh(t, stack.Demo, firstToken).Status == http.StatusBadRequest
	})
	otherReplica.Refresh(t, stack.Demo, latestToken).WantError(t, http.StatusBadRequest, "invalid_grant")
	if !strings.Contains(pausedReplica.Log(), "process pause detected") {
		t.Error("the log does not mention the pause")
	}
}

// TestFirstRequestSucceeds checks that a new replica serves its very first token request.
func TestFirstRequestSucceeds(t *testing.T) {
	t.Parallel()
	stack := harness.New(t, nil)
	var resp harness.Response
	var waited time.Duration
	replica := stack.StartSignet(t)
	for deadline := time.Now().Add(time.Minute); resp.Status == 0 && time.Now().Before(deadline); {
		start := time.Now()
		resp, _ = replica.TryPost("/oauth2/token", stack.Demo, url.Values{"grant_type": {"client_credentials"}}) // fails until the replica listens
		waited = time.Since(start)
	}
	// Tolerate a slow 503, because on a busy machine the replica may time out waiting for
	// Vault.
	if timedOut := resp.Status == http.StatusServiceUnavailable && waited > time.Second/2; !timedOut {
		resp.Want(t, http.StatusOK)
	}
}

// TestRedisOutOfMemory checks that a replica reports an out-of-memory Redis even before any
// request arrives, and that the API and CLI can still revoke tokens, sessions and keys.
func TestRedisOutOfMemory(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Docker, harness.Process)
	redistest.Program(t) // miniredis has no memory limit
	stack := harness.New(t, &harness.Options{
		Rings: []harness.Ring{{Name: esRing, Algorithm: "ES256"}, {Name: hsRing, Algorithm: "HS256"}},
	})
	s := stack.Signet(0)
	command := func(args ...string) {
		t.Helper()
		harness.Command{VaultToken: stack.Vault.RootToken}.Run(t, append(args, "--config", stack.Config(0), "--yes")...).Want(t, 0)
	}
	serviceToken := s.ClientCredentials(t, stack.Demo)
	aliceToken, aliceRefresh := s.StartSession(t, stack.Demo, "user:alice")
	bobToken, _ := s.StartSession(t, stack.Demo, "user:bob")
	carolToken, _ := s.StartSession(t, stack.Demo, "user:carol")
	ringTokens := []string{s.IssueWithRing(t, stack.Demo, "user:dave", esRing), s.IssueWithRing(t, stack.Demo, "user:dave", hsRing)}

	if err := stack.Redis.Client.ConfigSet(t.Context(), "maxmemory", "1").Err(); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, time.Minute, "/status and the gauge report that Redis is full", func() bool {
		return strings.Contains(s.Ops(t, "/status"), "Redis is out of memory") && strings.Contains(s.Ops(t, "/metrics"), "\nsignet_redis_up 0\n")
	})
	s.Post(t, "/oauth2/revoke", stack.Demo, url.Values{"token": {serviceToken}}).Want(t, http.StatusOK)
	s.Post(t, "/oauth2/revoke", stack.Demo, url.Values{"token": {aliceRefresh}}).Want(t, http.StatusOK)
	s.Request(t, http.MethodDelete, "/v1/sessions?subject=user:bob", stack.Demo).Want(t, http.StatusOK)
	command("sessions", "revoke", "--subject", "user:carol")
	for name, token := range map[string]string{"the service": serviceToken, "alice": aliceToken, "bob": bobToken, "carol": carolToken} {
		if s.Active(t, stack.Demo, token) {
			t.Errorf("%s's token is still active", name)
		}
	}

	command("keys", "revoke", "--all")
	for _, token := range ringTokens {
		harness.Eventually(t, time.Minute, "a token signed by a revoked key is inactive", func() bool { return !s.Active(t, stack.Demo, token) })
	}
	for _, ring := range []string{esRing, hsRing} {
		harness.Eventually(t, time.Minute, ring+" signs again", func() bool {
			return s.PostJSON(t, "/v1/tokens", stack.Demo, map[string]any{"subject": "user:dave", "ring": ring}).Status == http.StatusOK
		})
	}
}
