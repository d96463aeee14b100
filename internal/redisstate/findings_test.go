package redisstate_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"signet/internal/redisstate"
)

// deadClient is a client of a Redis that does not answer.
type deadClient struct{ redisstate.Client }

var errAway = errors.New("away")

func (deadClient) Ping(ctx context.Context) *redis.StatusCmd {
	answer := redis.NewStatusCmd(ctx)
	answer.SetErr(errAway)
	return answer
}

func (deadClient) Info(ctx context.Context, _ ...string) *redis.StringCmd {
	answer := redis.NewStringCmd(ctx)
	answer.SetErr(errAway)
	return answer
}

// TestLogFindings checks a Redis that does not answer for a minute. The log must say so once.
func TestLogFindings(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var log strings.Builder
		if err := redisstate.LogFindings(ctx, deadClient{}, redisstate.CheckConfig{}, slog.New(slog.NewTextHandler(&log, nil))); err == nil {
			t.Error("it ended without an answer of Redis")
		}
		if n := strings.Count(log.String(), "redis does not answer"); n != 1 {
			t.Errorf("the log says %d times that Redis does not answer:\n%s", n, &log)
		}
	})
}

// TestLogFindingsOfSentinels checks a Redis that answers, and whose Sentinels cannot be asked. The log must say so,
// with the number of all findings at the end.
func TestLogFindingsOfSentinels(t *testing.T) {
	t.Parallel()
	client := open(t, redisstate.Config{Addresses: []string{miniredis.RunT(t).Addr()}, Timeout: 10 * time.Second})
	check := redisstate.CheckConfig{
		ClockSkew: time.Hour,
		Sentinels: func() (redisstate.Config, error) { return redisstate.Config{}, errors.New("no password") },
	}
	var log strings.Builder
	if err := redisstate.LogFindings(t.Context(), client, check, slog.New(slog.NewTextHandler(&log, nil))); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{
		`msg="redis: redis does not tell its maxmemory-policy"`,
		`msg="the sentinels were not looked at" error="no password"`,
		`msg="redis looked at" findings=5`,
	} {
		if !strings.Contains(log.String(), text) {
			t.Errorf("the log lacks %s:\n%s", text, &log)
		}
	}
}

// TestLogFindingsCutShort stops the process while it checks a server. The log must not blame that server.
func TestLogFindingsCutShort(t *testing.T) {
	t.Parallel()
	servers := redisstate.Config{Addresses: []string{miniredis.RunT(t).Addr()}, Timeout: 10 * time.Second}
	client := open(t, servers)
	for name, c := range map[string]struct {
		stoppedBy func(stop func()) redisstate.CheckConfig
		blame     string
	}{
		"Redis": {func(stop func()) redisstate.CheckConfig {
			return redisstate.CheckConfig{Now: func() time.Time {
				stop()
				return time.Now()
			}}
		}, "redis does not tell its time"},
		"a Sentinel": {func(stop func()) redisstate.CheckConfig {
			return redisstate.CheckConfig{ClockSkew: time.Hour, Sentinels: func() (redisstate.Config, error) {
				stop()
				return servers, nil
			}}
		}, "the sentinel does not say"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			var log strings.Builder
			err := redisstate.LogFindings(ctx, client, c.stoppedBy(stop), slog.New(slog.NewTextHandler(&log, nil)))
			if !errors.Is(err, context.Canceled) {
				t.Errorf("error %v, want %v", err, context.Canceled)
			}
			if strings.Contains(log.String(), c.blame) {
				t.Errorf("the log blames the server:\n%s", &log)
			}
		})
	}
}
