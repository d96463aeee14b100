package httpapi_test

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"signet/testutil/doctest"
)

// TestRememberMe sets up the two clients that docs/integrate/sessions.md suggests, and checks that
// either can log the user out.
func TestRememberMe(t *testing.T) {
	t.Parallel()
	advice := regexp.MustCompile(`To offer "remember me".*`).FindString(doctest.Read(t, "docs/integrate/sessions.md").Text)
	settings := regexp.MustCompile("`idle: (\\w+)`.*`idle: (\\w+)`.*`sessions: (\\w+)`").FindStringSubmatch(advice)
	if settings == nil {
		t.Fatalf("want both clients' settings, got %q", advice)
	}

	for _, c := range []struct {
		name, client, method, target string
	}{
		{"logout by the session's client", "app", http.MethodPost, "/oauth2/revoke"},
		{"logout by the other client", "wiki", http.MethodPost, "/oauth2/revoke"},
		{"logout everywhere by the other client", "wiki", http.MethodDelete, "/v1/sessions?subject=user:alice"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := newSessionSite(t)
			s.change("wiki", entrySettings{"idle": settings[1], "sessions": settings[3]})
			s.change("app", entrySettings{"idle": settings[2], "sessions": settings[3]})
			session := s.issue(true)
			body := ""
			if c.method == http.MethodPost {
				body = "token=" + session.RefreshToken
			}

			s.must(s.call(c.client, c.method, c.target, body))
			s.wantError(s.refresh("app", session), "invalid_grant")
		})
	}
}

// TestKeycloakLockout revokes the subject that the Keycloak guide names. That misses a session
// with a pairwise subject, so the guide must warn about those.
func TestKeycloakLockout(t *testing.T) {
	t.Parallel()
	guide := doctest.Read(t, "docs/integrate/identity-providers.md").Section(t, "Keycloak's logouts")
	s, k := newKeycloakServer(t, "refresh_token]", "refresh_token]\n    sessions: all")
	k.rolesInIDToken = true
	ada := keycloakPerson("ada", "clerk")
	pairwise := ada
	pairwise.sub = "hash-of-ada"
	ordinarySession, _ := s.logIn("intranet", k.idToken(ada))
	pairwiseSession, _ := s.logIn("intranet", k.idToken(pairwise))

	_, subject, _ := strings.Cut(guide.BlockWith(t, "signet sessions revoke", "ID\n", ada.sub), "--subject ")
	if w := s.sendEmpty("intranet", http.MethodDelete, "/v1/sessions?subject="+url.QueryEscape(subject)); w.Code != http.StatusOK {
		t.Fatalf("got status %d: %s", w.Code, w.Body)
	}
	s.wantError(s.refresh("intranet", ordinarySession), http.StatusBadRequest, "invalid_grant")
	s.parseTokens(s.refresh("intranet", pairwiseSession))
}

// TestKeycloakImpersonation checks that Signet's token names an administrator who
// impersonates the user.
func TestKeycloakImpersonation(t *testing.T) {
	t.Parallel()
	s, k := newKeycloakServer(t)
	impersonated := k.token(keycloakPerson("ada", "clerk"), true, map[string]any{
		"typ": "ID", "aud": k.id, "jti": "1", "act": map[string]string{"sub": "id-of-admin"},
	})
	_, claims := s.logIn("intranet", impersonated)
	if claims["sub"] != "keycloak:id-of-ada" || !strings.Contains(toJSON(claims["act"]), `"sub":"id-of-admin"`) {
		t.Errorf("got claims %v, want ada's subject and the administrator in act", claims)
	}
}

// TestIntrospectionAdvice checks that the client in docs/integrate/verifying.md sees only its own API's
// access tokens, and that the page warns about any other client.
func TestIntrospectionAdvice(t *testing.T) {
	t.Parallel()
	advice := doctest.Read(t, "docs/integrate/verifying.md").Section(t, "Check whether a token was revoked").Text
	if !strings.Contains(advice, "`aud`") {
		t.Errorf("want a check of aud, got %q", advice)
	}

	s := newSessionSite(t)
	s.change("app", entrySettings{"introspect": "true"})
	s.change("admin", entrySettings{"introspect": "true", "audiences": "[billing]", "sessions": ""})
	billing := s.issue(true)
	shop := s.must(s.call("wiki", http.MethodPost, "/v1/tokens", `{"subject": "user:alice", "audience": ["shop"]}`))
	for name, c := range map[string]struct {
		client, token string
		active        bool
	}{
		"separate client, own API":       {"admin", billing.AccessToken, true},
		"separate client, another API":   {"admin", shop.AccessToken, false},
		"separate client, refresh token": {"admin", billing.RefreshToken, false},
		"shared client, another API":     {"app", shop.AccessToken, true},
		"shared client, refresh token":   {"app", billing.RefreshToken, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := request(http.MethodPost, "/oauth2/introspect", "token="+c.token)
			r.SetBasicAuth(c.client, s.secrets[c.client])
			body := s.server.send(r).Body.String()
			if strings.Contains(body, `"active":true`) != c.active {
				t.Errorf("got %s, want active: %t", body, c.active)
			}
		})
	}
}
