package redisconn_test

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

	"signet/internal/finding"
	"signet/redis/redisconn"
)

// unreachableClient simulates an unreachable Redis server.
type unreachableClient struct{ redisconn.Client }

var errDown = errors.New("unavailable")

func (unreachableClient) Ping(ctx context.Context) *redis.StatusCmd {
	cmd := redis.NewStatusCmd(ctx)
	cmd.SetErr(errDown)
	return cmd
}

func (unreachableClient) Info(ctx context.Context, _ ...string) *redis.StringCmd {
	cmd := redis.NewStringCmd(ctx)
	cmd.SetErr(errDown)
	return cmd
}

// A minute-long outage must be logged only once.
func TestLogFindings(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var log strings.Builder
		if err := redisconn.LogFindings(ctx, unreachableClient{}, redisconn.CheckConfig{}, slog.New(slog.NewTextHandler(&log, nil))); err == nil {
			t.Error("LogFindings succeeded although Redis never responded")
		}
		if n := strings.Count(log.String(), "Redis is unreachable"); n != 1 {
			t.Errorf("logged the outage %d times, want once:\n%s", n, &log)
		}
	})
}

// A failure to check the Sentinels must be logged and counted as a finding.
func TestLogFindingsSentinelError(t *testing.T) {
	t.Parallel()
	client := open(t, redisconn.Config{Addresses: []string{miniredis.RunT(t).Addr()}, Timeout: 10 * time.Second})
	check := redisconn.CheckConfig{
		ClockSkew: time.Hour,
		Sentinels: func() (redisconn.Config, error) { return redisconn.Config{}, errors.New("no password") },
	}
	var log strings.Builder
	if err := redisconn.LogFindings(t.Context(), client, check, slog.New(slog.NewTextHandler(&log, nil))); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{
		`msg="redis: Redis does not report its maxmemory-policy"`,
		`msg="cannot check the Sentinels" error="no password"`,
		`msg="Redis check done" findings=5`,
	} {
		if !strings.Contains(log.String(), text) {
			t.Errorf("log does not contain %s:\n%s", text, &log)
		}
	}
}

// If shutdown interrupts a check, the interruption must not be logged as a server problem.
func TestLogFindingsInterrupted(t *testing.T) {
	t.Parallel()
	servers := redisconn.Config{Addresses: []string{miniredis.RunT(t).Addr()}, Timeout: 10 * time.Second}
	client := open(t, servers)

	for name, c := range map[string]struct {
		newConfig   func(stop func()) redisconn.CheckConfig
		unwantedLog string
	}{
		"during the Redis check": {func(stop func()) redisconn.CheckConfig {
			return redisconn.CheckConfig{Now: func() time.Time {
				stop()
				return time.Now()
			}}
		}, "Redis does not report its time"},
		"during the Sentinel check": {func(stop func()) redisconn.CheckConfig {
			return redisconn.CheckConfig{ClockSkew: time.Hour, Sentinels: func() (redisconn.Config, error) {
				stop()
				return servers, nil
			}}
		}, "cannot get the address"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()

			var log strings.Builder
			err := redisconn.LogFindings(ctx, client, c.newConfig(stop), slog.New(slog.NewTextHandler(&log, nil)))
			if !errors.Is(err, context.Canceled) {
				t.Errorf("got error %v, want %v", err, context.Canceled)
			}
			if strings.Contains(log.String(), c.unwantedLog) {
				t.Errorf("the interruption was logged as a server problem:\n%s", &log)
			}
		})
	}
}

// The warnings appear on the status page, so they must not reveal a Sentinel's address.
func TestLogFindingsReportsWarnings(t *testing.T) {
	t.Parallel()
	client := open(t, redisconn.Config{Addresses: []string{miniredis.RunT(t).Addr()}, Timeout: 10 * time.Second})
	// These servers are not Sentinels, so their errors quote the command.
	addresses := []string{miniredis.RunT(t).Addr(), miniredis.RunT(t).Addr()}

	var got string
	check := redisconn.CheckConfig{
		ClockSkew: time.Hour,
		Sentinels: func() (redisconn.Config, error) {
			return redisconn.Config{Addresses: addresses, MasterName: "main", Timeout: 10 * time.Second}, nil
		},
		OnWarnings: func(warnings []finding.Finding) {
			for _, w := range warnings {
				got += w.Where + ": " + w.Problem + "\n"
			}
		},
	}

	if err := redisconn.LogFindings(t.Context(), client, check, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"redis: Redis does not report its maxmemory-policy\n", "redis: cannot get the address of master main from the Sentinel\n"} {
		if strings.Count(got, want) != 1 {
			t.Errorf("want %q exactly once in:\n%s", want, got)
		}
	}
}
