// Package dpoptest creates DPoP proofs for tests.
package dpoptest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"maps"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// Key is a client's DPoP key.
type Key struct {
	Algorithm jose.SignatureAlgorithm
	Private   crypto.Signer
}

// NewKey generates an ES256 key.
func NewKey(t testing.TB) *Key {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return &Key{Algorithm: jose.ES256, Private: private}
}

// Thumbprint returns the thumbprint of k, which is the jkt value in tokens bound to k.
func (k *Key) Thumbprint(t testing.TB) string {
	t.Helper()
	public := jose.JSONWebKey{Key: k.Private.Public()}
	sum, err := public.Thumbprint(crypto.SHA256)
	if err != nil {
		t.Fatal(err)
	}
	return base64.RawURLEncoding.EncodeToString(sum)
}

// Claims overrides a proof's claims. A nil value removes the claim.
type Claims map[string]any

// Proof returns a proof for a request. The token argument is the request's access token, if
// any.
func (k *Key) Proof(t testing.TB, method, url, token string, changes Claims) string {
	t.Helper()
	claims := map[string]any{"jti": rand.Text(), "iat": time.Now().Unix(), "htm": method, "htu": url}
	if token != "" {
		sum := sha256.Sum256([]byte(token))
		claims["ath"] = base64.RawURLEncoding.EncodeToString(sum[:])
	}
	maps.Copy(claims, changes)
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
	options := (&jose.SignerOptions{EmbedJWK: true}).WithType("dpop+jwt")
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: k.Algorithm, Key: k.Private}, options)
	if err != nil {
		t.Fatal(err)
	}
	proof, err := jwt.Signed(signer).Claims(claims).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return proof
}
