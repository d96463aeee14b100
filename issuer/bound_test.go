package issuer_test

import (
	"testing"

	"signet/clients"
	"signet/issuer"
)

// TestBoundTokens: the client login gets a token that is bound to a key. Only clients that use DPoP
// themselves learn that the token is active, and may exchange it. To others a copied token must be
// worth nothing.
func TestBoundTokens(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	addServices(h)
	h.changePolicy("login", func(e *clients.Entry) { e.DPoP = true })
	h.changePolicy("shop", func(e *clients.Entry) { e.Introspect = true })

	caller := h.caller("login")
	caller.BoundKey = "key of login"
	bound, err := h.Issue(t.Context(), caller, issuer.IssueRequest{Subject: "user:alice", Scope: "profile"})
	if err != nil {
		t.Fatal(err)
	}
	if key := h.claims(bound.AccessToken).BoundKey; key != caller.BoundKey || bound.TokenType != "DPoP" {
		t.Errorf("the token is bound to %q, and its type is %s", key, bound.TokenType)
	}

	exchange := issuer.TokenRequest{Token: bound.AccessToken}
	_, err = h.Token(t.Context(), h.caller("shop"), clients.GrantTokenExchange, exchange)
	h.wantCode(t, err, issuer.InvalidRequest)
	if h.isActive("shop", bound.AccessToken) {
		t.Error("a client without DPoP learns that the token is active")
	}

	h.changePolicy("shop", func(e *clients.Entry) { e.DPoP = true })
	found := h.introspect("shop", bound.AccessToken)
	if found == nil || found.TokenType != "DPoP" || found.Claims.BoundKey != caller.BoundKey {
		t.Errorf("a client with DPoP learns %+v", found)
	}
	shop := h.caller("shop")
	shop.BoundKey = "key of shop"
	exchanged, err := h.Token(t.Context(), shop, clients.GrantTokenExchange, exchange)
	if err != nil {
		t.Fatal(err)
	}
	if key := h.claims(exchanged.AccessToken).BoundKey; key != shop.BoundKey {
		t.Errorf("the new token is bound to %q, want the key of the service", key)
	}
}
