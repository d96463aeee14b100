package service_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
)

type requestLine struct {
	Status    int     `json:"status"`
	TokenID   string  `json:"token_id"`
	SID       string  `json:"sid"`
	Duration  float64 `json:"duration_ms"`
	SignWait  float64 `json:"sign_wait_ms"`
	RedisWait float64 `json:"redis_wait_ms"`
}

// loggedRefresh sends a refresh, waits for the response for at most timeout, and returns the
// request's log line. The line is empty if the caller gave up.
func loggedRefresh(t *testing.T, stack *harness.Stack, token string, timeout time.Duration) (line requestLine) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	s, id := stack.Signet(0), rand.Text()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.URL+"/oauth2/token", strings.NewReader("grant_type=refresh_token&refresh_token="+token))
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth(stack.Demo.ID, stack.Demo.Secret)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("X-Request-Id", id)
	if _, err := s.WithoutRetries().Send(r); err != nil {
		return line
	}
	harness.Eventually(t, 30*time.Second, "the request is logged", func() bool {
		for text := range strings.Lines(s.Log()) {
			if strings.Contains(text, `"trace_id":"`+id) {
				return json.Unmarshal([]byte(text), &line) == nil
			}
		}
		return false
	})
	return line
}

func TestRequestLineNamesPausedServer(t *testing.T) {
	t.Parallel()
	stack := harness.New(t, &harness.Options{Audit: true, RetryOn503: true})

	for _, c := range []struct {
		name   string
		link   *harness.Proxy
		pause  time.Duration
		status int
	}{
		{"Redis is slow", stack.RedisLink, 250 * time.Millisecond, http.StatusOK},
		{"Vault is slow", stack.VaultLink, 250 * time.Millisecond, http.StatusOK},
		{"Redis is frozen", stack.RedisLink, time.Hour, http.StatusServiceUnavailable},
		{"Vault is frozen", stack.VaultLink, time.Hour, http.StatusServiceUnavailable},
	} {
		t.Run(c.name, func(t *testing.T) {
			var line requestLine
			// A busy machine can add delays of its own, so one clear line suffices.
			harness.Eventually(t, time.Minute, "the line names the session and the paused server", func() bool {
				access, token := stack.Signet(0).StartSession(t, stack.Demo, "user:alice")
				resume := c.link.Pause(t)
				defer resume()
				defer time.AfterFunc(c.pause, resume).Stop()
				line = loggedRefresh(t, stack, token, time.Minute)
				t.Logf("%+v", line)
				paused := line.SignWait
				if c.link == stack.RedisLink {
					paused = line.RedisWait
				}
				return line.Status == c.status && paused > line.Duration/2 && line.SID == harness.Claims(t, access)["sid"]
			})

			if line.SignWait+line.RedisWait > line.Duration {
				t.Error("the waits exceed the request's duration")
			}

			if c.status == http.StatusOK {
				harness.Command{VaultToken: stack.Vault.RootToken}.Run(t, "audit", "trace", line.TokenID,
					"--config", stack.Config(0), "--vault-log", stack.Vault.AuditLog(t)).Want(t, 0, "SIGNED")
			}
		})
	}
}

// TestFrozenServerAlertsDespiteHangUps checks the series on which SignetUnavailable and
// SignetRedisAway fire, while every caller gives up before Signet's own timeout.
func TestFrozenServerAlertsDespiteHangUps(t *testing.T) {
	t.Parallel()
	stack := harness.New(t, &harness.Options{RetryOn503: true})
	s := stack.Signet(0)
	_, token := s.StartSession(t, stack.Demo, "user:alice")
	for _, c := range []struct {
		name          string
		link          *harness.Proxy
		metric, label string
	}{
		{"Vault", stack.VaultLink, "signet_requests_refused_total", `code="temporarily_unavailable"`},
		{"Redis", stack.RedisLink, "signet_refresh_duration_seconds_count", `result="unavailable"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			before := s.Metric(t, c.metric, c.label)
			c.link.Pause(t)
			harness.Eventually(t, time.Minute, c.metric+" rises", func() bool {
				loggedRefresh(t, stack, token, 200*time.Millisecond)
				return s.Metric(t, c.metric, c.label) > before
			})
		})
	}
}
