package httpapi_test

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"testing"

	"signet/internal/dpop/dpoptest"
	"signet/testutil/expect"
)

// An idJAGServer redeems okta's ID-JAGs with one of the two grants that accept them.
type idJAGServer struct {
	*federationServer

	form     []string // ends with the name of the ID-JAG's parameter
	rejected string   // the grant's error code for an invalid ID-JAG
}

func forBothGrants(t *testing.T, test func(*testing.T, idJAGServer)) {
	t.Helper()
	for name, s := range map[string]idJAGServer{
		"jwt-bearer": {
			form:     []string{"grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer", "assertion"},
			rejected: "invalid_grant",
		},
		"token exchange": {
			form:     []string{"grant_type", exchangeGrant, "subject_token_type", typePrefix + "jwt", "subject_token"},
			rejected: "invalid_request",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s.federationServer = newFederationServer(t)
			key, set := newTypedSigningKey(t, "oauth-id-jag+jwt")
			s.okta.signer = key
			s.okta.jwks.Store(&set)
			test(t, s)
		})
	}
}

func (s idJAGServer) idJAG(client string, more map[string]any) string {
	s.t.Helper()
	claims := map[string]any{"aud": issuerURL, "client_id": client, "scope": "read"}
	maps.Copy(claims, more)
	return s.okta.idToken("alice", 0, claims)
}

// redeem sends the token with a DPoP proof by key, unless key is nil.
func (s idJAGServer) redeem(client, token, scope string, key *dpoptest.Key) *httptest.ResponseRecorder {
	s.t.Helper()
	r := s.as(client, request(http.MethodPost, "/oauth2/token", encodeForm(append(s.form, token, "scope", scope)...)))
	if key != nil {
		r.Header.Set("DPoP", key.Proof(s.t, http.MethodPost, tokenEndpoint, "", nil))
	}
	return s.send(r)
}

func (s idJAGServer) wantReadScope(w *httptest.ResponseRecorder) {
	s.t.Helper()
	if w.Code != http.StatusOK || jsonBody(s.t, w)["scope"] != "read" {
		s.t.Errorf("got %d %s, want a token with the scope read", w.Code, w.Body)
	}
}

func confirmation(method string, value any) map[string]any {
	return map[string]any{"cnf": map[string]any{method: value}}
}

func TestBoundIDJAGNeedsItsKey(t *testing.T) {
	t.Parallel()
	forBothGrants(t, func(t *testing.T, s idJAGServer) {
		own, other := dpoptest.NewKey(t), dpoptest.NewKey(t)
		bound := confirmation("jkt", own.Thumbprint(t))
		grant := s.idJAG("agent", bound)
		s.wantErrorText(s.redeem("agent", grant, "read", other), 400, s.rejected, "cnf.jkt")
		s.wantError(s.redeem("agent", grant, "read", nil), 400, "invalid_dpop_proof")
		s.wantReadScope(s.redeem("agent", grant, "read", own)) // the rejections did not use it up

		// Signet ignores this client's proofs, and certificate_bound would not help it.
		s.wantErrorText(s.redeem("portal", s.idJAG("portal", bound), "", own), 400, s.rejected, "needs dpop: true")

		for _, claims := range []map[string]any{
			confirmation("jkt", ""),
			confirmation("jkt", []string{"a"}),
			confirmation("jkt", nil),
			confirmation("jwk", map[string]string{"kty": "EC"}),
			confirmation("x5t#S256", "a certificate"),
			{"cnf": map[string]string{"jkt": own.Thumbprint(t), "kid": "another key"}},
			{"cnf": map[string]string{"jkt": own.Thumbprint(t), "x5t#S256": "a certificate"}},
			{"cnf": map[string]any{"jkt": own.Thumbprint(t), "x5t#S256": 7}},
			{"cnf": `{"jkt":"a"}`},
		} {
			s.wantErrorText(s.redeem("agent", s.idJAG("agent", claims), "read", own), 400, s.rejected, "cnf")
		}
	})
}

func TestOtherBoundTokensAcceptAnyKey(t *testing.T) {
	t.Parallel()
	forBothGrants(t, func(t *testing.T, s idJAGServer) {
		token := s.partner.idToken("alice", 0, confirmation("jkt", "the browser's key"))
		s.wantReadScope(s.redeem("agent", token, "read", dpoptest.NewKey(t)))
	})
}

func TestIDJAGRestrictions(t *testing.T) {
	t.Parallel()
	forBothGrants(t, func(t *testing.T, s idJAGServer) {
		s.setClients(map[string]string{"agent": "grants: [token_exchange], users: [{issuer: okta}], scopes: [read], claims: [authorization_details]"})
		redeem := func(claim string, value any) *httptest.ResponseRecorder {
			return s.redeem("agent", s.idJAG("agent", map[string]any{claim: value}), "", nil)
		}
		s.wantReadScope(redeem("aud", []string{issuerURL}))
		s.wantErrorText(redeem("aud", []string{issuerURL, "https://other.example.com"}), 400, s.rejected, "exactly one")
		s.wantErrorText(redeem("scope", ""), 400, s.rejected, "names no scope")
		s.wantErrorText(redeem("scope", nil), 400, s.rejected, "names no scope")
		s.wantErrorText(redeem("resource", []string{}), 400, s.rejected, "resource")
		s.wantErrorText(redeem(detailsParam, json.RawMessage(readFoo)), 400, s.rejected, detailsParam)
		wantDetails(t, redeem(detailsParam, json.RawMessage(allDetails)), allDetails, allDetails)
	})
}

func TestIDJAGNeedsNoScopeForClientWithoutScopes(t *testing.T) {
	t.Parallel()
	forBothGrants(t, func(t *testing.T, s idJAGServer) {
		s.setClients(map[string]string{"agent": "grants: [token_exchange], users: [{issuer: okta}]"})

		w := s.redeem("agent", s.idJAG("agent", map[string]any{"scope": nil}), "", nil)

		expect.Equal(t, "status", w.Code, http.StatusOK)
	})
}

func TestIDJAGGivesScopesInCommon(t *testing.T) {
	t.Parallel()
	forBothGrants(t, func(t *testing.T, s idJAGServer) {
		key := dpoptest.NewKey(t)
		redeem := func(granted, requested string) *httptest.ResponseRecorder {
			return s.redeem("agent", s.idJAG("agent", map[string]any{"scope": granted}), requested, key)
		}
		s.wantReadScope(redeem("read", "read write"))
		s.wantReadScope(redeem("read write", "read root"))
		s.wantError(redeem("read", "write"), 400, "invalid_scope")
		s.wantError(redeem("root", "read root"), 400, "invalid_scope")
		s.wantError(redeem("read", `read "`), 400, "invalid_scope")
		s.wantError(s.redeem("agent", s.partner.idToken("alice", 0, nil), "read root", key), 400, "invalid_scope")
	})
}

func TestUsedIDJAGAsksForAnother(t *testing.T) {
	t.Parallel()
	forBothGrants(t, func(t *testing.T, s idJAGServer) {
		grant, key := s.idJAG("agent", nil), dpoptest.NewKey(t)
		s.wantReadScope(s.redeem("agent", grant, "read", key))
		s.wantErrorText(s.redeem("agent", grant, "read", key), 400, s.rejected, "obtain a new ID-JAG")
	})
}
