package httpapi_test

import (
	"maps"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/clients"
	"signet/internal/dpop/dpoptest"
	"signet/testutil/doctest"
	"signet/testutil/expect"
)

var dpopSettings = entrySettings{"dpop": "true", "dpop_urls": `["` + refreshPage + `"]`}

// An entryChange is a change to the client app, two minutes after a login.
type entryChange struct {
	before, after entrySettings
	edit          func(*sessionSite) // for what after cannot express
	federated     bool
}

// TestEntryChangesTable makes each change that docs/integrate/sessions.md lists, and expects the effect
// that the table gives.
func TestEntryChangesTable(t *testing.T) {
	t.Parallel()
	noUsers := entrySettings{"users": "", "grants": "[issue, refresh_token]"}
	changes := map[string][]entryChange{
		"Add an audience or scope":                         {{after: entrySettings{"audiences": "[mail, shop, billing]", "scopes": "[read, write, send]"}}},
		"Remove some of the session's audiences or scopes": {{after: entrySettings{"audiences": "[shop]", "scopes": "[read]"}}},

		"Remove all of its audiences":   {{after: entrySettings{"audiences": "[mail]"}}},
		"Remove all of its scopes":      {{after: entrySettings{"scopes": "[send]"}}},
		"Remove its `subjects` pattern": {{after: entrySettings{"subjects": `["staff:*"]`}}},
		"Remove or tighten its `users` rule": {
			{after: noUsers, federated: true},
			{after: entrySettings{"users": "[{issuer: okta, claims: {groups: staff}}]"}, federated: true},
			{after: entrySettings{"users": "[{issuer: okta, scope_claim: scp}]"}, federated: true},
		},
		"Add, loosen or reorder `users` rules": {
			{before: noUsers, after: entrySettings{"users": "[{issuer: okta}]", "grants": "[issue, refresh_token, token_exchange]"}},
			{after: entrySettings{"users": "[{issuer: okta, claims: {groups: staff}}, {issuer: okta}]"}, federated: true},
		},
		"Lower `absolute` or `idle`": {
			{after: entrySettings{"absolute": "1m"}},
			{after: entrySettings{"idle": "1m", "ttl": "30s"}},
		},
		"Raise `absolute`": {{before: entrySettings{"absolute": "1h"}, after: entrySettings{"absolute": "9h"}}},
		"Raise `idle`, or change `ttl`, `ring` or `grace`": {
			{before: entrySettings{"idle": "1h"}, after: entrySettings{"idle": "2h", "ttl": "10m", "ring": "fast", "grace": "5m"}},
		},
		"Set `dpop: true`":                 {{after: dpopSettings}},
		"Remove `dpop: true`":              {{before: dpopSettings, after: entrySettings{"dpop": "", "dpop_urls": ""}}},
		"Replace the secret":               {{edit: func(s *sessionSite) { s.secrets["app"], s.hashes["app"] = clients.NewSecret() }}},
		"Remove the `refresh_token` grant": {{after: entrySettings{"grants": "[issue, token_exchange]"}}},
		"Remove the entry, or set `enabled: false`": {
			{edit: func(s *sessionSite) { delete(s.entries, "app") }},
			{after: entrySettings{"enabled": "false"}},
		},
	}
	for row, cells := range sessionsTable(t, "How changes to a client affect its sessions", changes) {
		for _, c := range changes[row] {
			t.Run(row, func(t *testing.T) {
				s := newSessionSite(t)
				s.key = dpoptest.NewKey(t)
				s.change("app", c.before)
				original := maps.Clone(s.entries["app"])
				var session siteResponse
				if c.federated {
					session = s.must(s.exchange("app", s.idToken("alice", "laptop"), startSession))
				} else {
					session = s.issue(true)
				}
				s.key = nil
				s.advance(2 * time.Minute)
				if c.edit != nil {
					c.edit(s)
				}
				s.change("app", c.after)
				if strings.HasPrefix(cells[0], "`") {
					s.wantSuspended(session, cells[0], original)
				} else if !s.hasEffect(session, cells[0]) {
					t.Errorf("the manual wrongly says of the next refresh: %s", cells[0])
				}
			})
		}
	}
}

// wantSuspended checks that a refresh fails with the error code and any cause that cell names,
// but that the session is not revoked.
func (s *sessionSite) wantSuspended(session siteResponse, cell string, original entrySettings) {
	s.t.Helper()
	names := regexp.MustCompile("`(\\w+)`").FindAllStringSubmatch(cell, -1)
	s.wantError(s.refresh("app", session), names[0][1])
	if log := s.server.log.String(); len(names) > 1 && !strings.Contains(log, `"cause":"`+names[1][1]+`"`) {
		s.t.Errorf("the log lacks the cause %s:\n%s", names[1][1], log)
	}
	expect.Equal(s.t, "the access token passes", s.verifies(session.AccessToken, "shop"), names[0][1] != "invalid_client")
	// This site's store has no Limit, so it lists suspended sessions too.
	expect.Equal(s.t, "stored sessions", len(s.call("admin", http.MethodGet, "/v1/sessions?client=app", "").Sessions), 1)

	s.entries["app"] = original
	s.deploy()
	s.must(s.refresh("app", session))
}

// hasEffect refreshes the session, and reports whether cell describes the result.
func (s *sessionSite) hasEffect(session siteResponse, cell string) bool {
	s.t.Helper()
	if cell == "Needs a proof, and a [browser's proof](dpop.md#browsers) binds the session to its key" {
		s.wantError(s.refresh("app", session), "invalid_dpop_proof")
		s.key = dpoptest.NewKey(s.t)
		session = s.must(s.refresh("app", session))
		s.key = dpoptest.NewKey(s.t)
		s.wantError(s.refresh("app", session), "invalid_grant")
		return session.TokenType == "DPoP"
	}

	next := s.must(s.refresh("app", session))

	switch cell {
	case "Does not gain it":
		return next.Scope == session.Scope && s.verifies(next.AccessToken, "billing") && !s.verifies(next.AccessToken, "mail")
	case "Drops them":
		return next.Scope == "read" && s.verifies(next.AccessToken, "shop") && !s.verifies(next.AccessToken, "billing")
	case "Is unaffected":
		s.advance(time.Duration(session.RefreshExpiresIn)*time.Second - 3*time.Minute)
		return s.must(s.refresh("app", next)).Scope == session.Scope
	case "Keeps the original limit":
		s.advance(time.Hour)
		return s.refresh("app", next).Error == "invalid_grant"
	case "Applies the new value":
		s.advance(4 * time.Minute)
		s.must(s.refresh("app", session)) // a retry within the new grace period
		return next.RefreshExpiresIn == 7200 && next.ExpiresIn == 600 && strings.Contains(s.decode(next.AccessToken, 0), "EdDSA")
	case "Needs no proof":
		return session.TokenType == "DPoP" && next.TokenType == "Bearer"
	}

	s.t.Fatalf("the test cannot check %q", cell)
	return false
}

func TestEnableDPoPProcedure(t *testing.T) {
	t.Parallel()
	steps := doctest.Read(t, "docs/integrate/dpop.md").Section(t, "Enable DPoP").Text
	for _, step := range []string{"Start with the services that [exchange tokens]", "from the end of each chain", "sessions revoke --client"} {
		if !strings.Contains(steps, step) {
			t.Errorf("the procedure lacks %q", step)
		}
	}
	s := newSessionSite(t)
	s.key = dpoptest.NewKey(t)
	earlier := s.issue(true)
	for _, client := range []string{"tool", "agent", "app"} {
		s.change(client, dpopSettings)
		atAgent := s.must(s.exchange("agent", s.issue(false).AccessToken, ""))
		s.must(s.exchange("tool", atAgent.AccessToken, ""))
	}
	s.must(s.call("admin", http.MethodDelete, "/v1/sessions?client=app", ""))
	s.advance(time.Second)
	bound := s.issue(true)
	s.proofURL = tokenEndpoint // not one of the dpop_urls
	s.advance(time.Minute)
	unbound := s.must(s.exchange("app", s.idToken("alice", "laptop"), startSession))

	s.key = dpoptest.NewKey(t)
	s.wantError(s.refresh("app", earlier), "invalid_grant")
	s.wantError(s.refresh("app", bound), "invalid_grant")
	s.must(s.refresh("app", unbound))

	s.change("agent", entrySettings{"dpop": ""}) // as if app had gone first
	s.wantError(s.exchange("agent", bound.AccessToken, ""), "invalid_request")
}
