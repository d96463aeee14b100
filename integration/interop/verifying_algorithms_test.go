package interop

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"signet/integration/harness"
)

// While Signet changes its algorithm, an API lists several.
func TestVerifiersUseEachKeyWithItsOwnAlgorithm(t *testing.T) {
	t.Parallel()
	ecKey, _ := harness.NewClusterKey(t)
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{
			{Key: ecKey.Public(), KeyID: "es256", Algorithm: "ES256", Use: "sig"},
			{Key: rsaKey.Public(), KeyID: "rs256", Algorithm: "RS256", Use: "sig"},
			{Key: rsaKey.Public(), KeyID: "rs384", Algorithm: "RS384", Use: "sig"},
		}})
	}))
	t.Cleanup(issuer.Close)

	p := readPage(t, "integrate/verifying.md", issuer.URL)
	p.verifierEdits = []string{`"ES256"`, `"ES256", "RS256", "RS512"`}
	verifiers := []example{p.startFlask(t), p.startPython(t), p.startNode(t), p.startRuby(t)}
	claims := jwt.Claims{
		Issuer:   issuer.URL,
		Subject:  "user:alice",
		Audience: jwt.Audience{billingAudience},
		ID:       "jti",
		Expiry:   jwt.NewNumericDate(time.Now().Add(time.Hour)),
	}

	for _, c := range []struct {
		algorithm jose.SignatureAlgorithm
		key       any
		kid       string
		want      error
	}{
		{jose.ES256, ecKey, "es256", nil},
		{jose.RS256, rsaKey, "rs256", nil},
		{jose.ES256, ecKey, "rs256", errRejected},
		{jose.RS256, rsaKey, "es256", errRejected},
		{jose.RS512, rsaKey, "rs256", errRejected},
		{jose.RS384, rsaKey, "rs384", errRejected}, // not listed
	} {
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: c.algorithm, Key: c.key}, new(jose.SignerOptions).WithType("at+jwt").WithHeader("kid", c.kid))
		if err != nil {
			t.Fatal(err)
		}
		token, err := jwt.Signed(signer).Claims(claims).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range verifiers {
			if err := e.try(token); !errors.Is(err, c.want) {
				t.Errorf("%s, given %s and the key %s: got %v, want %v", e.name, c.algorithm, c.kid, err, c.want)
			}
		}
	}
}
