//go:build go1.27

package main

import (
	"encoding/json"
	"net/http"
	"net/url"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"signet/integration/harness"
)

func TestSignsWithMLDSA(t *testing.T) {
	t.Parallel()
	i := start(t, nil, "--algorithm", "ML-DSA-65")
	status, members := i.postForm("test", "/oauth2/token", url.Values{"grant_type": {"client_credentials"}})
	token, err := jose.ParseSignedCompact(i.requireString(status, members, "access_token"), []jose.SignatureAlgorithm{jose.MLDSA65})
	if err != nil {
		t.Fatal(err)
	}
	var set jose.JSONWebKeySet
	signet := &harness.Signet{URL: i.issuer}
	if err := json.Unmarshal(signet.Get(t, "/.well-known/jwks.json").Want(t, http.StatusOK).Body, &set); err != nil {
		t.Fatal(err)
	}
	if _, err := token.Verify(set); err != nil {
		t.Errorf("verifying with the standard JWKS: %v", err)
	}
}
