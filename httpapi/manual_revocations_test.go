package httpapi_test

import (
	"errors"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/testutil/doctest"
)

// A tokenHolder is a client that acts for one login of a user.
type tokenHolder struct{ user, login, client string }

// A userVisit holds what one login at one application leads to.
type userVisit struct {
	tokenHolder

	idToken string
	session siteResponse
	// Each chain has the access tokens of the application, of agent, which exchanged the
	// first, and of tool, which exchanged the second.
	sessionChain, sessionlessChain []string
}

func (s *sessionSite) visit(h tokenHolder) *userVisit {
	s.t.Helper()
	chain := func(first siteResponse) []string {
		second := s.must(s.exchange("agent", first.AccessToken, ""))
		third := s.must(s.exchange("tool", second.AccessToken, ""))
		return []string{first.AccessToken, second.AccessToken, third.AccessToken}
	}
	v := &userVisit{tokenHolder: h, idToken: s.idToken(h.user, h.login)}
	v.session = s.must(s.exchange(h.client, v.idToken, startSession))
	v.sessionChain = chain(v.session)
	v.sessionlessChain = chain(s.must(s.exchange(h.client, v.idToken, "")))
	return v
}

// A siteRevocation is a request that revokes something of alice's login on her laptop.
type siteRevocation struct {
	caller, target, body string // the request is a DELETE unless it has a body
	client               string // the client that the table's cells refer to
}

// TestRevocationsTable makes each revocation that docs/integrate/sessions.md lists, and expects exactly
// the sessions and tokens that the table names to stop working.
func TestRevocationsTable(t *testing.T) {
	t.Parallel()
	const alice = "/v1/sessions?subject=okta:alice"

	revocations := map[string][]siteRevocation{
		"One access token": {{caller: "app", target: "/oauth2/revoke", body: "token=ACCESS"}},
		"One session": {
			{caller: "app", target: "/oauth2/revoke", body: "token=REFRESH", client: "app"},
			{caller: "app", target: "/v1/sessions/SID?subject=okta:alice", client: "app"},
		},
		"A user, with `sessions: own` or for one client": {
			{caller: "app", target: alice, client: "app"},
			{caller: "admin", target: alice + "&client=wiki", client: "wiki"},
			{caller: "admin", target: alice + "&client=agent", client: "agent"},
		},
		"A user, with `sessions: all` or the command": {{caller: "admin", target: alice}},
		"A client": {
			{caller: "admin", target: "/v1/sessions?client=app", client: "app"},
			{caller: "admin", target: "/v1/sessions?client=agent", client: "agent"},
		},
		"[Back-channel logout](identity-providers.md#4-configure-back-channel-logout) with `sid`": {
			{target: "/oauth2/logout", body: "logout_token=laptop"},
		},
		"Back-channel logout without `sid`": {{target: "/oauth2/logout", body: "logout_token=alice"}},
		"Every session":                     {{}}, // not a request
	}

	for row, cells := range sessionsTable(t, "What each revocation reaches", revocations) {
		for _, r := range revocations[row] {
			t.Run(row, func(t *testing.T) { checkReach(t, r, cells[0], cells[1], cells[2]) })
		}
	}
}

func (s *sessionSite) revoke(r siteRevocation, v *userVisit) {
	s.t.Helper()
	sid := regexp.MustCompile(`"sid":"(.*?)"`).FindStringSubmatch(s.decode(v.session.AccessToken, 1))[1]
	fill := strings.NewReplacer("ACCESS", v.session.AccessToken, "REFRESH", v.session.RefreshToken, "SID", sid).Replace
	switch {
	case r.target == "":
		s.macKeys.Rotate()
		s.macKeys.Retire(2)
		if err := errors.Join(s.guard.RecordLogoutAll(s.t.Context(), s.now())); err != nil {
			s.t.Fatal(err)
		}
	case r.body == "":
		s.must(s.call(r.caller, http.MethodDelete, fill(r.target), ""))
	default:
		s.must(s.call(r.caller, http.MethodPost, r.target, fill(r.body)))
	}
}

func checkReach(t *testing.T, r siteRevocation, sessions, otherTokens, idTokens string) {
	s := newSessionSite(t)
	visits := []*userVisit{
		s.visit(tokenHolder{"alice", "laptop", "app"}),
		s.visit(tokenHolder{"alice", "laptop", "wiki"}),
		s.visit(tokenHolder{"alice", "phone", "app"}),
		s.visit(tokenHolder{"bob", "tablet", "app"}),
	}
	s.advance(time.Minute)
	s.revoke(r, visits[0])
	s.advance(time.Minute)

	names := func(cell string, h tokenHolder, token string) bool {
		named, ok := map[string]bool{
			"None":                      false,
			"That token":                token == visits[0].session.AccessToken,
			"That session":              h.login == "laptop" && h.client == r.client,
			"That login's":              h.login == "laptop",
			"The user's at that client": h.user == "alice" && h.client == r.client,
			"The user's":                h.user == "alice",
			"The client's":              h.client == r.client,
			"Every user's":              true,
			"All":                       true,
		}[cell]
		if !ok {
			t.Fatalf("the test cannot check %q", cell)
		}
		return named
	}
	for _, v := range visits {
		check := func(what string, works, wantRevoked bool) {
			if works == wantRevoked {
				t.Errorf("%v, %s: got revoked = %t, but the manual says %t", v.tokenHolder, what, !works, wantRevoked)
			}
		}
		ended, sourceRevoked := names(sessions, v.tokenHolder, ""), false
		for i, client := range []string{v.client, "agent", "tool"} {
			h := tokenHolder{v.user, v.login, client}
			inSession, sessionless := v.sessionChain[i], v.sessionlessChain[i]
			check("session's token of "+client, s.verifies(inSession, "shop"), ended || names(otherTokens, h, inSession))
			sourceRevoked = sourceRevoked || names(otherTokens, h, sessionless) // which reaches the rest of the chain
			check("sessionless token of "+client, s.verifies(sessionless, "shop"), sourceRevoked)
		}
		check("session", s.refresh(v.client, v.session).Error == "", ended)
		check("ID token", s.exchange(v.client, v.idToken, "").Error == "", names(idTokens, v.tokenHolder, ""))
	}
}

// followAdvice gives app the first sessions setting that a section of the manual names.
func (s *sessionSite) followAdvice(page, title string) {
	s.t.Helper()
	setting := regexp.MustCompile("`sessions: (\\w+)`").FindStringSubmatch(doctest.Read(s.t, page).Section(s.t, title).Text)
	if setting == nil {
		s.t.Fatalf("%s names no sessions setting under %q", page, title)
	}
	s.change("app", entrySettings{"sessions": setting[1]})
}

func TestDisabledUserLeavesEveryApplication(t *testing.T) {
	t.Parallel()
	s := newSessionSite(t)
	s.followAdvice("docs/integrate/identity-providers.md", "Disabled users")
	v := s.visit(tokenHolder{"alice", "laptop", "wiki"})
	unused := s.idToken("alice", "laptop")
	s.advance(time.Minute)
	s.must(s.call("app", http.MethodDelete, "/v1/sessions?subject=okta:alice", ""))
	s.wantError(s.refresh("wiki", v.session), "invalid_grant")
	s.wantError(s.exchange("wiki", unused, startSession), "invalid_request")
}

func TestLogoutEverywhereReachesAgent(t *testing.T) {
	t.Parallel()
	s := newSessionSite(t)
	s.change("app", entrySettings{"sessions": "own"})
	token := s.must(s.exchange("agent", s.issue(false).AccessToken, "")).AccessToken
	s.must(s.call("app", http.MethodDelete, "/v1/sessions?subject=user:alice", ""))
	if s.verifies(token, "shop") {
		t.Error("the agent's token is still active")
	}
}

func TestLoginJustAfterRevocation(t *testing.T) {
	t.Parallel()
	s := newSessionSite(t)
	s.must(s.call("admin", http.MethodDelete, "/v1/sessions?client=app", ""))
	s.advance(time.Millisecond)
	if !s.verifies(s.issue(true).AccessToken, "shop") {
		t.Error("a login service's new session is rejected")
	}
	s.advance(5900 * time.Millisecond)
	if s.verifies(s.issue(false).AccessToken, "shop") {
		t.Error("a sessionless token within 6 seconds is active")
	}
	if r := s.exchange("app", s.idToken("alice", "laptop"), startSession); !strings.Contains(r.Description, "shortly after") {
		t.Errorf("got %q, want a rejection that is true of a later login", r.Description)
	}
	s.advance(99 * time.Millisecond)
	s.must(s.exchange("app", s.idToken("alice", "laptop"), startSession))
	if !s.verifies(s.issue(false).AccessToken, "shop") {
		t.Error("a sessionless token after 6 seconds is rejected")
	}
}
