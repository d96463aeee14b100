package issuer_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/admin/clientaccess"
	"signet/clients"
	"signet/clients/assertion"
	"signet/issuer"
	"signet/testutil/realtest"
)

// TestAccessViewMatchesIssuer requests every combination of client, grant, audience and scope.
// Exactly those that `signet client access` lists must succeed.
func TestAccessViewMatchesIssuer(t *testing.T) {
	t.Parallel()
	audiences := []string{api, api + "/", billing, api + "/v2", api + "/v2/"}
	scopes := []string{"", "profile", "orders:read", "orders:read:all", "files:*"}
	cfg := accessConfig(t, defaultTTL)
	random := rand.New(rand.NewPCG(1, 2))

	outcomes := map[string]int{}
	for range max(realtest.Cases(300), 80) { // few entries have both users and scopes for an audience
		h := newHarness(t)
		// Sessions and subject tokens date from a time when the client was allowed everything.
		h.setOnlyClient(map[string]any{
			"grants": []string{"issue", "refresh_token"}, "subjects": []string{"user:*", "okta:*"},
			"audiences": audiences, "scopes": []string{"*", "orders:*", "orders:*:*", `files:\*`},
		})
		var sessions []*issuer.Response
		for _, subject := range []string{"user:alice", "okta:00u1"} {
			for _, scope := range []string{"", strings.Join(scopes, " ")} {
				sessions = append(sessions, h.openSession("app", issuer.IssueRequest{Subject: subject, Scope: scope, Audience: audiences}))
			}
		}
		entry := randomClient(random)
		h.setOnlyClient(entry)

		for _, audience := range audiences {
			view := clientaccess.New(cfg, h.registry)
			view.KeepAudience(audience)

			for _, grant := range clients.GrantNames() {
				for _, scope := range scopes {
					got := h.obtain(clients.Grant(grant), audience, scope, sessions)
					if listed := listedFor(view, grant, scope); got != listed {
						t.Fatalf("%s, audience %s, scope %q: got a token for %q, but the view says %q\n%v", grant, audience, scope, got, listed, entry)
					}
					outcomes[fmt.Sprint(grant, " ", got != "")]++
				}
			}
		}

		h.redis.Close()
	}

	if len(outcomes) != 2*len(clients.GrantNames()) {
		t.Errorf("got outcomes %v, want successes and rejections for every grant", outcomes)
	}
}

// randomClient returns a valid entry.
func randomClient(random *rand.Rand) map[string]any {
	some := func(all ...string) []string {
		return slices.DeleteFunc(all, func(string) bool { return random.IntN(2) == 0 })
	}
	someScopes := func() []string { return some("profile", "orders:*", "orders:read:all", "files:*", `files:\*`) }
	grants, audiences := some(clients.GrantNames()...), some(api, billing+"/", api+"/v2")
	if len(audiences) == 0 {
		grants = some("refresh_token")
	}
	entry := map[string]any{
		"grants": grants, "audiences": audiences, "subjects": some("user:*"),
		"scopes": someScopes(),
	}

	if random.IntN(3) > 0 {
		items := []any{}
		for _, audience := range audiences {
			if random.IntN(3) == 0 {
				items = append(items, audience)
			} else {
				items = append(items, map[string]any{"audience": audience, "scopes": someScopes()})
			}
		}

		entry["audiences"] = items
	}

	if slices.Contains(grants, "token_exchange") {
		sources := random.IntN(3)
		if sources != 0 {
			entry["exchanges"] = []string{billing}
		}
		if sources != 1 {
			entry["users"] = []any{map[string]string{"issuer": "okta"}}
		}
	}

	return withoutInvalidSubjects(entry)
}

// withoutInvalidSubjects deletes the subjects of an entry whose grants do not allow them.
func withoutInvalidSubjects(entry map[string]any) map[string]any {
	grants, _ := entry["grants"].([]string)
	if slices.Contains(grants, "token_exchange") && !slices.Contains(grants, "issue") && !slices.Contains(grants, "refresh_token") {
		delete(entry, "subjects")
	}
	return entry
}

// setOnlyClient replaces all clients with one named "app".
func (h *harness) setOnlyClient(entry map[string]any) {
	h.t.Helper()
	h.setClients(map[string]map[string]any{"app": entry})
}

// obtain tries every way in which "app" can use a grant. It returns for whom it got a token, or
// "" if it got none.
func (h *harness) obtain(grant clients.Grant, audience, scope string, sessions []*issuer.Response) (forWhom string) {
	h.t.Helper()
	ctx, caller := h.t.Context(), h.caller("app")
	check := func(response *issuer.Response, err error) {
		if err != nil {
			return
		}
		forWhom = clientaccess.ForUsers
		if h.claims(response.AccessToken).Subject == caller.ID {
			forWhom = clientaccess.ForItself
		}
	}

	r := issuer.TokenRequest{Audience: []string{audience}, Scope: scope}

	switch grant {
	case clients.GrantClientCredentials:
		check(h.Token(ctx, caller, grant, r))
	case clients.GrantIssue:
		check(h.Issue(ctx, caller, issuer.IssueRequest{Subject: "user:alice", Audience: r.Audience, Scope: scope}))
	case clients.GrantRefreshToken:
		for _, session := range sessions {
			r.Token = session.RefreshToken // reusable, because the clock stays within the grace period
			check(h.Token(ctx, caller, grant, r))
		}
	case clients.GrantTokenExchange:
		for _, session := range sessions {
			r.Token = session.AccessToken
			check(h.Token(ctx, caller, grant, r))
		}
		r.Token, r.User = "", h.alice()
		response, err := h.Token(ctx, caller, grant, r)
		check(response, err)
		// An ID-JAG is accepted only once, so each needs its own digest.
		r.User.Digest, r.User.Scope, r.User.Grant = audience+" "+scope, scope, &assertion.UserGrant{Resources: r.Audience}
		if _, grantErr := h.Token(ctx, caller, grant, r); (grantErr == nil) != (err == nil) {
			h.t.Fatalf("audience %s, scope %q: got %v for an ID-JAG, but %v for an ID token", audience, scope, grantErr, err)
		}
	}

	return forWhom
}

// listedFor reads scope patterns as the manual explains them, without the service's matcher.
func listedFor(view *clientaccess.View, grant, scope string) (forWhom string) {
	matches := func(pattern string) bool {
		expression := strings.NewReplacer(`\*`, `\*`, "*", "[^:/*]+").Replace(pattern)
		return regexp.MustCompile("^" + expression + "$").MatchString(scope)
	}
	for _, c := range view.Clients {
		for _, token := range c.Tokens {
			if token.Grant == grant && (scope == "" || slices.ContainsFunc(token.Scopes, matches)) {
				return token.For
			}
		}
	}
	return ""
}
