package issuer_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"pgregory.net/rapid"

	"signet/clients"
	"signet/issuer"
	"signet/refresh"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/seeded"
)

const testQuota = 10

// setQuota gives the client "login" a session quota, and "rival" none.
func (h *harness) setQuota(quota int) {
	h.t.Helper()
	const entry = "- {id: %s, grants: [issue, refresh_token], subjects: ['user:*'], audiences: [api], sessions: own%s}\n"
	text := "clients:\n" + fmt.Sprintf(entry, "login", fmt.Sprint(", session_quota: ", quota)) + fmt.Sprintf(entry, "rival", "")
	testutil.WriteFile(h.t, h.clientsPath, text)
	if err := h.registry.Reload(); err != nil {
		h.t.Fatal(err)
	}
}

// logIn tries to start n sessions, and returns the responses that were not limited.
func (h *harness) logIn(clientID string, n int) (responses []*issuer.Response) {
	h.t.Helper()
	for k := range n {
		response, err := h.Issue(h.t.Context(), h.caller(clientID), issuer.IssueRequest{Subject: fmt.Sprint("user:", k), Refresh: true})
		if err != nil {
			h.wantCode(h.t, err, issuer.RateLimited)
			continue
		}
		responses = append(responses, response)
	}
	return responses
}

func TestSessionQuotaRejectsOnlyNewSessions(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.setQuota(testQuota)

	started := h.logIn("login", 3*testQuota)

	expect.Equal(t, "sessions", len(started), testQuota)
	expect.Equal(t, "signatures", h.backend.SignCalls(), testQuota)
	expect.Equal(t, "rejections", testutil.MetricSum(t, h.metrics, "signet_client_rate_limited_total", "login"), 2*testQuota)
	expect.Equal(t, "another client's sessions", len(h.logIn("rival", 3*testQuota)), 3*testQuota)
	for _, response := range started {
		h.mustRefresh(response.RefreshToken)
	}
}

func TestSessionQuotaFailsClosed(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.setQuota(testQuota)
	h.redis.Server().SetPreHook(func(peer *server.Peer, command string, _ ...string) bool {
		if command == "ZCOUNT" {
			peer.WriteError("NOPERM this user has no permissions to run the 'zcount' command")
		}
		return command == "ZCOUNT"
	})

	_, err := h.Issue(t.Context(), h.caller("login"), issuer.IssueRequest{Subject: "user:alice", Refresh: true})

	h.wantCode(t, err, issuer.Unavailable)
	expect.Equal(t, "signatures", h.backend.SignCalls(), 0)
	expect.Equal(t, "sessions of a client without a quota", len(h.logIn("rival", 1)), 1)
}

func TestMeasureQuotas(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.setQuota(testQuota)
	h.logIn("login", testQuota/2)
	h.logIn("rival", 1)
	await := func(description string, want float64) {
		t.Helper()
		testutil.PollUntil(t, time.Minute, description, func() bool {
			return testutil.MetricSum(t, h.metrics, "signet_client_session_quota_used_ratio") == want
		})
	}

	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() { _ = h.MeasureQuotas(t.Context(), 10*time.Millisecond) })

	await("half of the quota is used", 0.5)
	h.redis.SetError("LOADING Redis is loading the dataset in memory")
	await("a failed count leaves no stale value", 0)
	h.redis.SetError("")
	h.setQuota(2 * testQuota)
	await("a new quota applies", 0.25)
}

// TestClientBelowItsQuotaIsNeverRejected compares the quota with a list of the logins that
// succeeded. It checks the converse only for logins within idle, because the harness's store
// expires sessions before the quota's period ends, and a later login may prune their entries.
func TestClientBelowItsQuotaIsNeverRejected(t *testing.T) {
	const period = absolute // the harness's default idle timeout
	h := newHarness(t)

	seeded.Check(t, 100, func(r *rapid.T) {
		h.redis.FlushAll()
		quota := rapid.IntRange(1, 4).Draw(r, "quota")
		h.setQuota(quota)
		var starts []time.Time
		var tokens []string

		logIn := func(r *rapid.T) {
			starts = slices.DeleteFunc(starts, func(at time.Time) bool { return h.clock().Sub(at) >= period })
			request := issuer.IssueRequest{Subject: fmt.Sprint("user:", rapid.IntRange(0, 2).Draw(r, "user")), Refresh: true}

			response, err := h.Issue(t.Context(), h.caller("login"), request)

			switch e, _ := errors.AsType[*issuer.Error](err); {
			case err == nil && len(starts) >= quota && h.clock().Sub(starts[len(starts)-quota]) < idle:
				r.Fatalf("got a session after %d logins, want a rejection by the quota of %d", len(starts), quota)
			case err == nil:
				starts, tokens = append(starts, h.clock()), append(tokens, response.RefreshToken)
			case len(starts) < quota || e == nil || e.Code != issuer.RateLimited:
				r.Fatalf("got %v after %d logins, with a quota of %d", err, len(starts), quota)
			}
		}
		r.Repeat(map[string]func(*rapid.T){
			"log in": logIn,
			"burst": func(r *rapid.T) {
				for range quota + 1 {
					logIn(r)
				}
			},
			"wait": func(r *rapid.T) {
				h.advance(rapid.SampledFrom([]time.Duration{time.Millisecond, idle / 2, period - time.Millisecond, period}).Draw(r, "time"))
			},
			"another client logs in": func(*rapid.T) { h.logIn("rival", 1) },
			"token without a session": func(r *rapid.T) {
				if _, err := h.Issue(t.Context(), h.caller("login"), issuer.IssueRequest{Subject: "user:0"}); err != nil {
					r.Fatal(err)
				}
			},
			"refresh": func(r *rapid.T) {
				if len(tokens) == 0 {
					r.Skip("no session")
				}
				token := &tokens[rapid.IntRange(0, len(tokens)-1).Draw(r, "session")]
				response, err := h.Token(t.Context(), h.caller("login"), clients.GrantRefreshToken, issuer.TokenRequest{Token: *token})
				if err == nil {
					*token = response.RefreshToken
				} else if e, ok := errors.AsType[*issuer.Error](err); !ok || e.Code != issuer.InvalidGrant {
					r.Fatalf("refresh: %v", err)
				}
			},
			"log a user out": func(r *rapid.T) {
				if _, _, err := h.store.RevokeAll(t.Context(), refresh.Owner{ClientID: "login", Subject: "user:0"}); err != nil {
					r.Fatal(err)
				}
				h.advance(time.Millisecond) // a login in the same millisecond would be dated later
			},
		})
	})
}

func TestSessionQuotaRecovers(t *testing.T) {
	t.Parallel()
	revoke := func(o refresh.Owner) func(*harness) {
		return func(h *harness) {
			if _, _, err := h.store.RevokeAll(h.t.Context(), o); err != nil {
				h.t.Fatal(err)
			}
		}
	}
	for name, test := range map[string]struct {
		action func(*harness)
		want   int
	}{
		"client revoked":     {revoke(refresh.Owner{ClientID: "login"}), testQuota},
		"user logged out":    {revoke(refresh.Owner{ClientID: "login", Subject: "user:0"}), 0},
		"quota raised":       {func(h *harness) { h.setQuota(testQuota + 3) }, 3},
		"period over":        {func(h *harness) { h.advance(absolute) }, testQuota},
		"period almost over": {func(h *harness) { h.advance(absolute - time.Millisecond) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			h.setQuota(testQuota)
			h.logIn("login", testQuota)

			test.action(h)

			expect.Equal(t, "sessions", len(h.logIn("login", 2*testQuota)), test.want)
		})
	}
}
