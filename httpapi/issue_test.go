package httpapi_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"signet/httpapi"
	"signet/testutil/expect"
)

func TestParseItemValidatesNestedJSON(t *testing.T) {
	t.Parallel()
	nested := func(levels int) string {
		return `{"claims":{"a":` + strings.Repeat("[", levels) + strings.Repeat("]", levels) + `}}`
	}

	accepted := map[string]string{
		"same name in different objects": `{"claims":{"a":{"x":1,"y":{"x":1}}}}`,
		"valid surrogate pairs":          `{"claims":{"a":"\ud83d\ude00"},"label":"\ud83d\ude00"}`,
		"claim nested 15 levels deep":    nested(15),
	}
	for name, body := range accepted {
		if _, err := httpapi.ParseItem([]byte(body)); err != nil {
			t.Errorf("%s: ParseItem(%s) failed: %v", name, body, err)
		}
	}

	rejected := map[string]string{
		"claim nested 16 levels deep":        nested(16),
		"duplicate name in a claim":          `{"claims":{"a":{"x":1,"x":2}}}`,
		"escaped duplicate name in an array": `{"claims":{"a":[{"x":1,"\u0078":2}]}}`,
		"lone surrogate in a claim":          `{"claims":{"a":"\ud800"}}`,
		"lone surrogate in a claim name":     `{"claims":{"\udc00":1}}`,
		"lone surrogate in the label":        `{"label":"\ud800"}`,
		"lone surrogate in an audience":      `{"audience":["\ud800\u0041"]}`,
	}

	for name, body := range rejected {
		if _, err := httpapi.ParseItem([]byte(body)); err == nil {
			t.Errorf("%s: ParseItem(%s) succeeded, want an error", name, body)
		}
	}
}

// TestSerializerQuirks sends requests that imitate how real libraries deviate from
// docs/openapi.yaml.
func TestSerializerQuirks(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	_, refreshToken := s.login()

	for name, body := range map[string]string{
		"Jackson nulls in a token request": `{"subject":"user:alice","scope":null,"refresh_token":null,"tokens":null,"nonce":null}`,
		"Jackson nulls in a refresh":       `{"subject":null,"audience":null,"ttl":null,"refresh":null,"refresh_token":"` + refreshToken + `"}`,
		"Jackson nulls in a batch":         `{"subject":null,"refresh_token":null,"tokens":[{"subject":"user:alice","claims":null,"tokens":null}]}`,
		"PHP's [] for empty claims":        `{"subject":"user:alice","claims":[]}`,
		"PowerShell's byte order mark":     "\ufeff" + goodJSON + "\r\n",
	} {
		w := httptest.NewRecorder()
		s.public.ServeHTTP(w, s.tokensRequest("login", body))
		resp := jsonBody(t, w)
		if list, ok := resp["tokens"].([]any); ok && len(list) == 1 {
			resp, _ = list[0].(map[string]any)
		}

		if w.Code != http.StatusOK {
			t.Fatalf("%s: got status %d, want 200: %s", name, w.Code, w.Body)
		}
		expect.Equal(t, name+": sub", s.subjectOf(resp), "user:alice")
		expect.Equal(t, name+": scope", resp["scope"], "profile mail")
	}

	w := httptest.NewRecorder()
	s.public.ServeHTTP(w, s.as("login", request(http.MethodPost, "/oauth2/introspect", "\ufefftoken=none")))
	if w.Code != http.StatusOK {
		t.Errorf("form with a byte order mark: got status %d, want 200: %s", w.Code, w.Body)
	}
}

// The claims and scope in a refresh request do not carry over to the next refresh, because
// they are not stored.
func TestRefreshWithClaims(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	_, token := s.login()
	refresh := func(members string) map[string]any {
		t.Helper()
		w := s.send(s.tokensRequest("login", `{"refresh_token":"`+token+`"`+members+`}`))
		if w.Code != http.StatusOK {
			t.Fatalf("unexpected status %d: %s", w.Code, w.Body)
		}
		resp := jsonBody(t, w)
		token, _ = resp["refresh_token"].(string)
		access, _ := resp["access_token"].(string)
		return tokenClaims(t, access)
	}
	narrowed := refresh(`,"claims":{"tenant":"acme"},"scope":"mail"`)
	expect.Equal(t, "tenant", narrowed["tenant"], "acme")
	expect.Equal(t, "scope", narrowed["scope"], "mail")
	expect.Equal(t, "sub", narrowed["sub"], "user:alice")
	if claims := refresh(""); claims["tenant"] != nil || claims["scope"] != "profile mail" {
		t.Errorf("unexpected claims %v", claims)
	}

	// Rejected requests must not consume the refresh token.
	for name, c := range map[string]struct {
		client, members string
		status          int
		code            string
	}{
		"subject":                  {"login", `,"subject":"user:bob"`, 400, "invalid_request"},
		"ttl":                      {"login", `,"ttl":"1m"`, 400, "invalid_request"},
		"refresh":                  {"login", `,"refresh":false`, 400, "invalid_request"},
		"non-object claims":        {"login", `,"claims":[1]`, 400, "invalid_request"},
		"reserved claim":           {"login", `,"claims":{"sub":"user:bob"}`, 400, "invalid_request"},
		"claim outside the policy": {"login", `,"claims":{"admin":true}`, 403, "access_denied"},
		"wider scope":              {"login", `,"scope":"profile root"`, 400, "invalid_scope"},
		"wider audience":           {"login", `,"audience":["https://billing.example.com"]`, 400, "invalid_target"},
		"client without the grant": {"orders", "", 400, "unauthorized_client"},
	} {
		t.Run(name, func(t *testing.T) {
			s := s.withT(t)
			s.wantError(s.send(s.tokensRequest(c.client, `{"refresh_token":"`+token+`"`+c.members+`}`)), c.status, c.code)
		})
	}
	s.wantError(s.send(s.tokensRequest("login", `{"refresh_token":""}`)), http.StatusBadRequest, "invalid_request")
	// Claims are checked before the refresh token.
	s.wantError(s.send(s.tokensRequest("login", `{"refresh_token":"sgr_x","claims":{"admin":true}}`)), http.StatusForbidden, "access_denied")
	s.wantError(s.send(s.tokensRequest("login", `{"refresh_token":"sgr_x","claims":{"tenant":"acme"}}`)), http.StatusBadRequest, "invalid_grant")

	batchResult := s.batchResults(s.send(s.tokensRequest("login", batchOf(`{"refresh_token":"`+token+`"}`))))[0]
	problem, _ := batchResult["error"].(map[string]any)
	if problem["error"] != "invalid_request" || !strings.Contains(fmt.Sprint(problem["detail"]), "refresh_token is not allowed in a batch") {
		t.Errorf("refresh in a batch: got %v, want invalid_request", batchResult)
	}

	// /oauth2/token ignores the claims parameter; see Server.refresh.
	w := s.post("login", "/oauth2/token", "grant_type", "refresh_token", "refresh_token", token, "claims", `{"tenant":"acme"}`)
	if w.Code != http.StatusOK {
		t.Fatalf("unexpected status %d: %s", w.Code, w.Body)
	}
	if claims := tokenClaims(t, jsonBody(t, w)["access_token"]); claims["tenant"] != nil {
		t.Errorf("token includes claims from the form's claims parameter: %v", claims)
	}
}

func TestJWTEndpoint(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	w := s.sendEmpty("release", http.MethodPost, "/v1/jwts/release-bot")
	if w.Code != http.StatusOK || jsonBody(t, w)["expires_in"] != 540.0 { // the profile TTL set in newIssuer
		t.Errorf("unexpected status %d: %s", w.Code, w.Body)
	}
	s.wantError(s.sendEmpty("login", http.MethodPost, "/v1/jwts/release-bot"), http.StatusForbidden, "access_denied")
	s.wantError(s.sendEmpty("release", http.MethodPost, "/v1/jwts/other"), http.StatusForbidden, "access_denied")
	withBody := s.as("release", request(http.MethodPost, "/v1/jwts/release-bot", `{"iss":"x"}`))
	s.wantError(s.send(withBody), http.StatusBadRequest, "invalid_request")
	s.wantError(s.send(request(http.MethodPost, "/v1/jwts/release-bot", "")), http.StatusUnauthorized, "invalid_client")
}
