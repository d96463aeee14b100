package issuer_test

import (
	"context"
	"testing"
	"time"

	"signet/admin/clientsfile"
	"signet/clients"
	"signet/clients/assertion"
	"signet/issuer"
	"signet/refresh"
	"signet/testutil/expect"
)

func (h *harness) tokenWithoutSession() string {
	h.t.Helper()
	r, err := h.Issue(h.t.Context(), h.caller("login"), issuer.IssueRequest{Subject: "user:alice"})
	if err != nil {
		h.t.Fatal(err)
	}
	return r.AccessToken
}

func (h *harness) revokeOwner(o refresh.Owner) {
	h.t.Helper()
	if _, _, err := h.store.RevokeAll(h.t.Context(), o); err != nil {
		h.t.Fatal(err)
	}
}

// The token goes from login to shop, and from there to biller.
func TestRevocationReachesExchangedTokens(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		owner refresh.Owner
		want  []bool // whether the tokens of shop and biller stay active
	}{
		"first client":         {refresh.Owner{ClientID: "login"}, []bool{false, false}},
		"user at that client":  {refresh.Owner{ClientID: "login", Subject: "user:alice"}, []bool{false, false}},
		"second client":        {refresh.Owner{ClientID: "shop"}, []bool{false, false}},
		"last client":          {refresh.Owner{ClientID: "biller"}, []bool{true, false}},
		"another user":         {refresh.Owner{ClientID: "login", Subject: "user:bob"}, []bool{true, true}},
		"user at other client": {refresh.Owner{ClientID: "rival", Subject: "user:alice"}, []bool{true, true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			addServices(h)
			h.changePolicy("gateway", func(e *clientsfile.Entry) { e.Audiences = []string{api, billing} })
			chain := func() func() []bool {
				second := h.exchange("shop", h.tokenWithoutSession()).AccessToken
				third := h.exchange("biller", second).AccessToken
				return func() []bool { return []bool{h.isActive("gateway", second), h.isActive("gateway", third)} }
			}

			earlier := chain()
			h.revokeOwner(test.owner)
			expect.Equal(t, "active", earlier(), test.want)

			h.advance(skew + time.Second)
			expect.Equal(t, "active after a later login", chain()(), []bool{true, true})
		})
	}
}

func TestRevokingOneTokenSparesExchangedTokens(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	addServices(h)
	source := h.tokenWithoutSession()
	exchanged := h.exchange("shop", source).AccessToken
	if err := h.Revoke(t.Context(), h.caller("login"), source); err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "active", h.isActive("gateway", exchanged), true)
}

func TestNewSessionIsExchangedRightAfterLogout(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	addServices(h)
	h.revokeOwner(refresh.Owner{Subject: "user:alice"})
	h.revokeOwner(refresh.Owner{Subject: "user:alice", ClientID: "login"})
	expect.Equal(t, "active", h.isActive("gateway", h.exchange("shop", h.login().AccessToken).AccessToken), true)
}

func TestExchangeWaitsAfterItsClientIsRevoked(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	addServices(h)
	sources := []string{h.tokenWithoutSession(), h.login().AccessToken}
	h.revokeOwner(refresh.Owner{ClientID: "shop"})

	h.advance(skew)
	for _, source := range sources {
		_, err := h.Token(t.Context(), h.caller("shop"), clients.GrantTokenExchange, issuer.TokenRequest{Token: source})
		h.wantDescription(t, err, issuer.Unavailable, "would also revoke the new token")
	}

	h.advance(400 * time.Millisecond) // into the next second
	for _, source := range sources {
		expect.Equal(t, "active", h.isActive("gateway", h.exchange("shop", source).AccessToken), true)
	}
}

// The provider's token has no sid, so a logout on another device leaves it valid. That logout is dated
// by a clock that is ahead.
func TestExchangeWaitsAfterLogoutOnOtherDevice(t *testing.T) {
	t.Parallel()
	h := newUserHarness(t)
	user := h.alice()
	user.Logins, user.SessionLogins = user.Logins[1:], []string{"\x00without sid\x00alice"}
	revocation := assertion.LoginRevocation{Name: user.SessionLogins[0], Until: h.clock().Add(time.Second)}
	if err := h.Logout(t.Context(), assertion.Logout{Revocations: []assertion.LoginRevocation{revocation}}, h.caller("portal").Origin.Record()); err != nil {
		t.Fatal(err)
	}

	requests := []issuer.TokenRequest{{}, {WithRefreshToken: true}}
	for _, r := range requests {
		_, err := h.exchangeFederated(user, r)
		h.wantDescription(t, err, issuer.Unavailable, "would also revoke the new token")
	}

	h.advance(skew + 2*time.Second)
	for _, r := range requests {
		response, err := h.exchangeFederated(user, r)
		if err != nil {
			t.Fatal(err)
		}
		expect.Equal(t, "active", h.isActive("portal", response.AccessToken), true)
	}
}

// The provider's clock is ahead, so its token passes a revocation that would cover the new one.
func TestExchangeWaitsAfterItsUserIsRevoked(t *testing.T) {
	t.Parallel()
	h := newUserHarness(t)
	h.revokeOwner(refresh.Owner{Subject: h.alice().Subject})
	h.advance(time.Second)
	user := h.alice()
	user.IssuedAt = user.IssuedAt.Add(skew)

	_, err := h.exchangeFederated(user, issuer.TokenRequest{})
	h.wantDescription(t, err, issuer.Unavailable, "would also revoke the new token")

	h.advance(skew)
	if _, err := h.exchangeFederated(user, issuer.TokenRequest{}); err != nil {
		t.Fatal(err)
	}
}

// The provider's clock is behind, so its logout is dated before the exchange that it follows.
func TestLogoutWithinClockSkewRevokesExchangedToken(t *testing.T) {
	t.Parallel()
	h := newUserHarness(t)
	user := h.alice()
	user.SessionLogins = []string{"without sid"}
	h.advance(time.Minute)
	response, err := h.exchangeFederated(user, issuer.TokenRequest{})
	if err != nil {
		t.Fatal(err)
	}

	revocation := assertion.LoginRevocation{Name: user.SessionLogins[0], Until: h.clock().Add(-skew)}
	if err := h.Logout(t.Context(), assertion.Logout{Revocations: []assertion.LoginRevocation{revocation}}, h.caller("portal").Origin.Record()); err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "active", h.isActive("portal", response.AccessToken), false)
}

// A checkRecorder notes, for each check of a token, whether it may do without Redis.
type checkRecorder struct {
	issuer.Sessions

	logSuffices []bool
}

func (r *checkRecorder) Denied(ctx context.Context, t refresh.AccessToken) (bool, error) {
	r.logSuffices = append(r.logSuffices, t.LogSuffices)
	return r.Sessions.Denied(ctx, t)
}

// In a cluster, the shard that has a token's revocation can fail while the exchange's other reads succeed.
func TestExchangeNeedsRedisForBothTokens(t *testing.T) {
	t.Parallel()
	var checks checkRecorder
	h := newHarness(t, func(c *issuer.Config) { checks.Sessions, c.Sessions = c.Sessions, &checks })
	addServices(h)
	h.changePolicy("shop", func(e *clientsfile.Entry) { e.Grants = append(e.Grants, "client_credentials") })

	request := issuer.TokenRequest{Token: h.tokenWithoutSession(), ActorToken: h.clientToken("shop", issuer.TokenRequest{})}
	if _, err := h.Token(t.Context(), h.caller("shop"), clients.GrantTokenExchange, request); err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "the log suffices", checks.logSuffices, []bool{false, false})
}
