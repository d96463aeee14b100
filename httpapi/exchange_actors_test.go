package httpapi_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"signet/testutil/expect"
)

func newActorsServer(t *testing.T) *federationServer {
	t.Helper()
	s := newFederationServer(t)
	s.setClients(map[string]string{
		"portal":   "grants: [token_exchange, refresh_token], users: [{issuer: okta, audience: portal}], sessions: own",
		"agent":    "grants: [token_exchange], users: [{issuer: okta, audience: portal}, {issuer: okta, audience: portal, claims: {may_act: {sub: agent}}}]",
		"shop":     `grants: [token_exchange], exchanges: ["` + api + `"], introspect: true`,
		"helpdesk": "enabled: false", // has the name of a provider's actor by chance
	})
	return s
}

func TestProviderActorStays(t *testing.T) {
	t.Parallel()
	s := newActorsServer(t)
	act := map[string]any{"sub": "helpdesk", "name": "Desk", "act": map[string]any{"sub": "intern"}}
	want := map[string]any{"sub": "portal", "act": map[string]any{"iss": s.okta.url, "sub": "helpdesk", "name": "Desk", "act": act["act"]}}

	refreshToken, claims := s.logIn("portal", s.okta.idToken("alice", 0, map[string]any{"act": act}))
	expect.Equal[any](t, "act at the login", claims["act"], want)
	expect.Equal[any](t, "act in introspection", jsonBody(t, s.post("portal", "/oauth2/introspect", "token", refreshToken))["act"], want)
	list := s.send(s.as("portal", request(http.MethodGet, "/v1/sessions?subject=okta%3Aalice", ""))).Body.String()
	expect.Equal(t, "the list of sessions names the actor", strings.Contains(list, "helpdesk"), true)

	refreshed := jsonBody(t, s.refresh("portal", refreshToken))["access_token"]
	expect.Equal[any](t, "act in a refresh", tokenClaims(t, refreshed)["act"], want)

	compact, _ := refreshed.(string)
	exchanged, _ := jsonBody(t, s.post("shop", "/oauth2/token", "grant_type", exchangeGrant, "subject_token_type", typePrefix+"jwt", "subject_token", compact))["access_token"].(string)
	expect.Equal[any](t, "act after another exchange", jsonBody(t, s.post("shop", "/oauth2/introspect", "token", exchanged))["act"], map[string]any{"sub": "shop", "act": want})

	signatures := s.vault.Requests()
	expect.Equal(t, "signatures", len(signatures), 3)
	for _, r := range signatures {
		if line := string(r.Record.Append(nil)); !strings.Contains(line, `"from_actors":["helpdesk","intern"]`) {
			t.Errorf("got record %s, want it to name both actors", line)
		}
	}
}

func TestUnusableProviderActorIsRejected(t *testing.T) {
	t.Parallel()
	s := newActorsServer(t)
	for _, act := range []string{
		`"helpdesk"`,
		`[{"sub": "helpdesk"}]`,
		`{"sub": "helpdesk", "iss": 7}`,
		`{"sub": "` + strings.Repeat("a", 3000) + `"}`,
		strings.Repeat(`{"act":`, 14) + "{}" + strings.Repeat("}", 14),
	} {
		token := s.okta.idToken("alice", 0, map[string]any{"act": json.RawMessage(act)})
		for _, startSession := range []bool{false, true} {
			s.wantErrorText(s.exchange("portal", token, startSession), http.StatusBadRequest, "invalid_request", "act claim")
		}
	}
}

func TestMayActNeedsRuleThatMatchesIt(t *testing.T) {
	t.Parallel()
	s := newActorsServer(t)
	for _, c := range []struct {
		client     string
		mayAct     any
		wantStatus int
	}{
		{"agent", map[string]any{"sub": "agent"}, http.StatusOK},
		{"agent", map[string]any{"sub": "portal"}, http.StatusBadRequest},
		{"portal", map[string]any{"sub": "portal"}, http.StatusBadRequest}, // the provider's IDs are not Signet's
		{"portal", map[string]any{}, http.StatusBadRequest},
		{"portal", nil, http.StatusOK},
	} {
		w := s.exchange(c.client, s.okta.idToken("alice", 0, map[string]any{"may_act": c.mayAct}), false)
		if w.Code != c.wantStatus || strings.Contains(w.Body.String(), "may_act") != (w.Code != http.StatusOK) {
			t.Errorf("%+v: got status %d: %s", c, w.Code, w.Body)
		}
	}
}

func TestMayActSessionNeedsItsRule(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	const entry = "grants: [token_exchange, refresh_token], users: [{issuer: okta, audience: portal}"
	s.setClients(map[string]string{"agent": entry + ", {issuer: okta, audience: portal, claims: {may_act: {sub: agent}}}]"})
	ordinary, _ := s.logIn("agent", s.okta.idToken("alice", 0, nil))
	delegated, _ := s.logIn("agent", s.okta.idToken("bob", 0, map[string]any{"may_act": map[string]string{"sub": "agent"}}))
	delegated, _ = s.parseTokens(s.refresh("agent", delegated))

	s.setClients(map[string]string{"agent": entry + "]"})

	s.parseTokens(s.refresh("agent", ordinary))
	s.wantError(s.refresh("agent", delegated), http.StatusBadRequest, "invalid_grant")
}
