package issuer_test

import (
	"testing"

	"signet/issuer"
	"signet/refresh"
	"signet/testutil/expect"
)

func (h *harness) wantRevokedCount(n int, err error, want int) {
	h.t.Helper()
	if err != nil || n != want {
		h.t.Fatalf("revoked %d sessions, %v; want %d", n, err, want)
	}
}

// The subject user:alice has one session with the "login" client and one with the "rival"
// client. Each case name starts with the caller's "sessions" permission: all, own or none.
func TestListAndRevokeSessions(t *testing.T) {
	t.Parallel()
	alice := refresh.Owner{Subject: "user:alice"}

	for name, test := range map[string]struct {
		client   string
		owner    refresh.Owner
		want     int         // number of matching sessions
		wantCode issuer.Code // empty for success
	}{
		"all: by subject":                      {client: "admin", owner: alice, want: 2},
		"all: by client":                       {client: "admin", owner: refresh.Owner{ClientID: "rival"}, want: 1},
		"all: by subject and client":           {client: "admin", owner: refresh.Owner{Subject: "user:alice", ClientID: "login"}, want: 1},
		"all: subject without sessions":        {client: "admin", owner: refresh.Owner{Subject: "user:bob"}, want: 0},
		"all: neither subject nor client":      {client: "admin", wantCode: issuer.InvalidRequest},
		"own: by subject":                      {client: "login", owner: alice, want: 1},
		"own: caller's client ID":              {client: "login", owner: refresh.Owner{ClientID: "login"}, want: 1},
		"own: another client's ID":             {client: "login", owner: refresh.Owner{ClientID: "rival"}, wantCode: issuer.AccessDenied},
		"own: subject and another client's ID": {client: "login", owner: refresh.Owner{Subject: "user:alice", ClientID: "rival"}, wantCode: issuer.AccessDenied},
		"none: caller's client ID":             {client: "rival", owner: refresh.Owner{ClientID: "rival"}, wantCode: issuer.AccessDenied},
		"none: by subject":                     {client: "gateway", owner: alice, wantCode: issuer.AccessDenied},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			h.login()
			h.openSession("rival", issuer.IssueRequest{Subject: "user:alice"})
			before := h.redisDump()

			list, next, listErr := h.ListSessions(t.Context(), h.caller(test.client), refresh.ListRequest{Owner: test.owner})
			if test.wantCode != "" {
				h.wantCode(t, listErr, test.wantCode)
				_, _, revokeErr := h.RevokeSessions(t.Context(), h.caller(test.client), test.owner)
				h.wantCode(t, revokeErr, test.wantCode)
				if h.redisDump() != before {
					t.Error("rejected request modified Redis")
				}
				return
			}
			if listErr != nil {
				t.Fatal(listErr)
			}
			if len(list) != test.want || next != "" {
				t.Fatalf("got %d sessions and cursor %q, want %d on a single page", len(list), next, test.want)
			}

			n, _, err := h.RevokeSessions(t.Context(), h.caller(test.client), test.owner)
			h.wantRevokedCount(n, err, test.want)
			remaining, _, err := h.ListSessions(t.Context(), h.caller("admin"), refresh.ListRequest{Owner: alice})
			if err != nil || len(remaining) != 2-test.want {
				t.Errorf("got %d remaining sessions, %v; want %d", len(remaining), err, 2-test.want)
			}
		})
	}
}

// Revoking a client's sessions also revokes any of its tokens that do not belong to a
// session.
func TestRevokeSessionsIncludesClientTokens(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	token := h.clientToken("orders", issuer.TokenRequest{})
	if !h.isActive("gateway", token) {
		t.Fatal("token is inactive before revocation")
	}
	n, _, err := h.RevokeSessions(t.Context(), h.caller("admin"), refresh.Owner{ClientID: "orders"})
	h.wantRevokedCount(n, err, 0)
	if h.isActive("gateway", token) {
		t.Error("the client's token is still active")
	}
}

func TestRevokeSessionsIncludesEarlierTokensWithoutSession(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	issue := func(subject string) string {
		response, err := h.Issue(t.Context(), h.caller("login"), issuer.IssueRequest{Subject: subject, Audience: []string{billing}})
		if err != nil {
			t.Fatal(err)
		}
		return response.AccessToken
	}
	earlier, other := issue("user:alice"), issue("user:bob")

	n, _, err := h.RevokeSessions(t.Context(), h.caller("admin"), refresh.Owner{Subject: "user:alice"})
	h.wantRevokedCount(n, err, 0)
	h.advance(2 * skew)

	expect.Equal(t, "the user's earlier token is active", h.isActive("gateway", earlier), false)
	expect.Equal(t, "the user's later token is active", h.isActive("gateway", issue("user:alice")), true)
	expect.Equal(t, "another user's token is active", h.isActive("gateway", other), true)
}

// RevokeSession is a no-op if the session belongs to another client, the subject does not
// match, or the session is already revoked. It returns an error only if the caller has no
// "sessions" permission.
func TestRevokeSession(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	loginTokens := h.login()
	rivalTokens := h.openSession("rival", issuer.IssueRequest{Subject: "user:alice"})
	loginSID := h.claims(loginTokens.AccessToken).SessionID
	rivalSID := h.claims(rivalTokens.AccessToken).SessionID

	_, err := h.RevokeSession(t.Context(), h.caller("rival"), rivalSID, "")
	h.wantCode(t, err, issuer.AccessDenied)
	for _, request := range []struct {
		client, sid, subject string
		want                 int // number of sessions revoked
	}{
		{client: "login", sid: rivalSID, want: 0},
		{client: "login", sid: "nonsense", want: 0},
		{client: "login", sid: loginSID, subject: "user:bob", want: 0},
		{client: "login", sid: loginSID, subject: "user:alice", want: 1},
		{client: "login", sid: loginSID, want: 0}, // already revoked
		{client: "admin", sid: rivalSID, subject: "user:bob", want: 0},
		{client: "admin", sid: rivalSID, want: 1},
		{client: "admin", sid: rivalSID, want: 0}, // already revoked
	} {
		n, err := h.RevokeSession(t.Context(), h.caller(request.client), request.sid, request.subject)
		h.wantRevokedCount(n, err, request.want)
	}
	if h.isActive("login", loginTokens.AccessToken) {
		t.Error("access token is active after its session was revoked")
	}
	if h.isActive("rival", rivalTokens.RefreshToken) {
		t.Error("refresh token is active after its session was revoked")
	}
}
