package issuer_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"signet/clients"
	"signet/internal/reqtrace"
	"signet/issuer"
	"signet/testutil"
	"signet/testutil/expect"
)

// clientSeries scrapes the number of tokens by client.
func (h *harness) clientSeries() map[string]float64 {
	h.t.Helper()
	families, err := h.metrics.Gather()
	if err != nil {
		h.t.Fatal(err)
	}
	series := map[string]float64{}
	for _, family := range families {
		if family.GetName() == "signet_client_tokens_total" {
			for _, m := range family.GetMetric() {
				series[m.GetLabel()[0].GetValue()] = m.GetCounter().GetValue()
			}
		}
	}
	return series
}

func TestTokensAreCountedByClient(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.mustRefresh(h.login().RefreshToken)
	if _, err := h.IssueList(t.Context(), h.caller("phone"), requestsForUsers(3)); err != nil {
		t.Fatal(err)
	}
	_, err := h.Token(t.Context(), h.caller("orders"), clients.GrantClientCredentials, issuer.TokenRequest{Scope: "root"})
	h.wantCode(t, err, issuer.InvalidScope)
	if got, want := fmt.Sprint(h.clientSeries()), "map[login:2 phone:3]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestClientSeriesLimit(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	var entries []string
	for n := range 1002 {
		entries = append(entries, fmt.Sprintf("  - {id: c%d, grants: [client_credentials], audiences: [api]}\n", n))
	}
	load := func(entries []string) {
		testutil.WriteFile(t, h.clientsPath, "clients:\n"+strings.Join(entries, ""))
		if err := h.registry.Reload(); err != nil {
			t.Fatal(err)
		}
	}
	load(entries)
	for n := range entries {
		h.clientToken(fmt.Sprint("c", n), issuer.TokenRequest{})
	}
	h.clientToken("c0", issuer.TokenRequest{})
	series := h.clientSeries()
	expect.Equal(t, "number of series", len(series), 1001)
	expect.Equal(t, "tokens of c0", series["c0"], 2)
	expect.Equal(t, "tokens of other clients", series["other clients"], 2)

	load(entries[1:])
	if _, ok := h.clientSeries()["c0"]; ok {
		t.Error("a removed client still has a series")
	}
	h.clientToken("c1001", issuer.TokenRequest{})
	if got := h.clientSeries()["c1001"]; got != 1 {
		t.Errorf("got %v tokens of c1001, want it to take the free place", got)
	}
}

func TestInactiveTokenIsNotARejectedRequest(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	if h.isActive("login", "abc") || testutil.MetricSum(t, h.metrics, "signet_requests_refused_total") != 0 {
		t.Error("the token is active, or its introspection was counted as rejected")
	}
}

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
