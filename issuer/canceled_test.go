package issuer_test

import (
	"testing"
	"time"

	"signet/clients"
	"signet/internal/reqtrace"
	"signet/issuer"
	"signet/testutil"
)

func TestOnlyLateHangUpsAreCounted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		waited time.Duration
		want   float64
	}{
		"early": {-time.Hour, 0}, // stays early on a busy machine
		"late":  {reqtrace.Slow, 6},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			session := h.login()
			ctx := reqtrace.New(canceledContext(t), time.Now().Add(-c.waited))
			_, err := h.Verify(ctx, issuer.VerifyRequest{Token: session.AccessToken, Audience: h.caller("login").Audiences[0]})
			h.wantCode(t, err, issuer.Unavailable)
			_, err = h.Token(ctx, h.caller("login"), clients.GrantRefreshToken, issuer.TokenRequest{Token: session.RefreshToken})
			h.wantCode(t, err, issuer.Unavailable)
			_, err = h.Token(ctx, h.caller("orders"), clients.GrantClientCredentials, issuer.TokenRequest{})
			h.wantCode(t, err, issuer.Unavailable)
			_, err = h.IssueList(ctx, h.caller("login"), requestsForUsers(3))
			h.wantCode(t, err, issuer.Unavailable)
			if got := testutil.MetricSum(t, h.metrics, "signet_requests_refused_total"); got != c.want {
				t.Errorf("got %v rejected requests, want %v", got, c.want)
			}
		})
	}
}
