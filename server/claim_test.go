package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/redis/redisstate"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/vaulttest"
)

func TestClaimWaitsForTheOtherDeployment(t *testing.T) {
	t.Parallel()
	const round, ttl = redisstate.ReportRound, redisstate.ReportTTL
	for name, c := range map[string]struct {
		reads string // one result for each round; later reads find nothing
		want  time.Duration
	}{
		"alone":                 {"", 0},
		"Redis is down":         {"e", 0},
		"the other stops":       {"rr", round + ttl},
		"the other restarts":    {"r...r", 4*round + ttl},
		"the other has crashed": {"o", round},
		"Redis fails later":     {"r" + strings.Repeat("e", 30), 30*round + ttl},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				foreign := func() ([]redisstate.Report, error) {
					switch (c.reads + ".")[min(int(time.Since(start)/round), len(c.reads))] {
					case 'r':
						return []redisstate.Report{{JWKS: []string{"kid"}}}, nil
					case 'o': // old
						return []redisstate.Report{{JWKS: []string{"kid"}, Age: ttl - round}}, nil
					case 'e':
						return nil, errors.New("no response")
					}
					return nil, nil
				}

				var claim redisClaim
				expect.Equal(t, "granted", claim.await(t.Context(), foreign, slog.New(slog.DiscardHandler)), true)
				expect.Equal(t, "time until then", time.Since(start), c.want)
				expect.Equal(t, "still refused", claim.refused.Load(), false)
			})
		})
	}
}

func TestReplicaLeavesAnotherDeploymentsRedisAlone(t *testing.T) {
	t.Parallel()
	var log testutil.LogBuffer
	fake := vaulttest.New(nil)
	fake.CreateKey("signet-es256", "ecdsa-p256")
	fake.CreateKey("signet-refresh", "hmac")
	vault := httptest.NewServer(fake)
	defer vault.Close()

	cfg := assembleReplica(t, slog.New(slog.DiscardHandler), "").cfg
	cfg.Vault.Address, cfg.Keys.RevokedKIDs = vault.URL, []string{strings.Repeat("A", 43)}
	s := &service{process: newProcess(cfg, "dev", slog.New(slog.NewTextHandler(&log, nil)))}
	if err := errors.Join(s.openJournal(io.Discard), s.assemble()); err != nil {
		t.Fatal(err)
	}
	defer s.closeJournal(t.Context())

	other := redisstate.Report{Issuer: "https://other.example.com", JWKS: []string{"kid"}}
	if err := s.shared.Replicas.Reporter().Store(t.Context(), other); err != nil {
		t.Fatal(err)
	}
	keys := func() []string { return s.redis.Keys(t.Context(), "*").Val() }
	before := keys()

	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error, 1)
	go func() { stopped <- s.run(ctx, newMemoryGuard(fixedLimit(0), s.logger, s.metrics)) }()
	defer func() {
		stop()
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	}()
	listening := regexp.MustCompile(`msg=listening public=(\S+)`)
	testutil.PollUntil(t, time.Minute, "the replica refuses", func() bool {
		return listening.MatchString(log.String()) && strings.Contains(log.String(), "other_issuer="+other.Issuer)
	}, &log)

	response, err := http.PostForm("http://"+listening.FindStringSubmatch(log.String())[1]+"/oauth2/revoke", nil) //nolint:noctx // the test has a deadline
	if err != nil {
		t.Fatal(err)
	}
	_ = response.Body.Close()

	expect.Equal(t, "status of a logout", response.StatusCode, http.StatusServiceUnavailable)
	expect.Equal(t, "reason", s.notReady(), foreignRedis+"; see the log")
	expect.Equal(t, "keys in Redis", keys(), before)
}
