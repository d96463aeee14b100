package issuer_test

import (
	"fmt"
	"testing"
	"time"

	"signet/issuer"
	"signet/refresh"
	"signet/testutil"
	"signet/testutil/expect"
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

	go h.MeasureQuotas(t.Context(), time.Hour) //nolint:errcheck // always nil
	testutil.PollUntil(t, time.Minute, "the gauge shows a full quota", func() bool {
		return testutil.MetricSum(t, h.metrics, "signet_client_session_quota_used_ratio") == 1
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
