package jws_test

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"signet/internal/jws"
)

// The header and claims of a Kubernetes service account token.
const (
	header = `{"alg":"RS256","kid":"k1"}`
	claims = `{"aud":["https://tokens.example.com"],"exp":1772370000.5,"iss":"https://kubernetes.default.svc",` +
		`"kubernetes.io":{"namespace":"shop"},"sub":"system:serviceaccount:shop:orders"}`
)

func encode(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }

// signWithGoJose signs claims with a private key or secret and sets the kid to "k1".
func signWithGoJose(t *testing.T, algorithm jose.SignatureAlgorithm, private any) string {
	t.Helper()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: jose.JSONWebKey{Key: private, KeyID: "k1"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	object, err := signer.Sign([]byte(claims))
	if err != nil {
		t.Fatal(err)
	}
	compact, err := object.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return compact
}

// roundTripJWKS marshals a public key into a JWKS under the kid "k1" and parses it back.
func roundTripJWKS(t *testing.T, algorithm jose.SignatureAlgorithm, public any) jose.JSONWebKey {
	t.Helper()
	text, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public, KeyID: "k1", Algorithm: string(algorithm), Use: "sig"}}})
	if err != nil {
		t.Fatal(err)
	}
	var set jose.JSONWebKeySet
	if err := json.Unmarshal(text, &set); err != nil {
		t.Fatal(err)
	}
	return set.Key("k1")[0]
}

// A token signed by go-jose verifies with the matching JWK, and fails to verify if the
// JWK's use, algorithm or key is changed.
func TestVerifyThirdPartyToken(t *testing.T) {
	t.Parallel()
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	ecKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	for algorithm, private := range map[jose.SignatureAlgorithm]crypto.Signer{
		jose.RS256: rsaKey,
		jose.PS384: rsaKey,
		jose.ES256: ecKey,
		jose.EdDSA: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)),
	} {
		token, err := jws.Parse(signWithGoJose(t, algorithm, private))
		if err != nil {
			t.Fatalf("%s: %v", algorithm, err)
		}
		if token.Algorithm != string(algorithm) || token.KeyID != "k1" || token.Type != "" {
			t.Errorf("%s: got alg %q, kid %q, typ %q", algorithm, token.Algorithm, token.KeyID, token.Type)
		}

		key := roundTripJWKS(t, algorithm, private.Public())
		if err := token.Verify(key); err != nil {
			t.Errorf("%s: %v", algorithm, err)
		}

		for name, change := range map[string]func(*jose.JSONWebKey){
			"use is enc":          func(k *jose.JSONWebKey) { k.Use = "enc" },
			"no alg":              func(k *jose.JSONWebKey) { k.Algorithm = "" },
			"alg is RS512":        func(k *jose.JSONWebKey) { k.Algorithm = string(jose.RS512) },
			"alg is HS256":        func(k *jose.JSONWebKey) { k.Algorithm = string(jose.HS256) },
			"private key":         func(k *jose.JSONWebKey) { k.Key = private },
			"symmetric key":       func(k *jose.JSONWebKey) { k.Key = make([]byte, 32) },
			"nil key":             func(k *jose.JSONWebKey) { k.Key = nil },
			"another Ed25519 key": func(k *jose.JSONWebKey) { k.Key = ed25519.PublicKey(make([]byte, ed25519.PublicKeySize)) },
		} {
			wrongKey := key
			change(&wrongKey)
			if token.Verify(wrongKey) == nil {
				t.Errorf("%s: token verified with the wrong key: %s", algorithm, name)
			}
		}
	}
}

// Unlike go-jose, Verify must not accept an HMAC token, even if a JWKS contains the secret.
func TestVerifyRejectsSecrets(t *testing.T) {
	t.Parallel()
	secret := make([]byte, 32)
	token, err := jws.Parse(signWithGoJose(t, jose.HS256, secret))
	if err != nil {
		t.Fatal(err)
	}
	if token.Verify(jose.JSONWebKey{Key: secret, KeyID: "k1", Algorithm: string(jose.HS256)}) == nil {
		t.Error("Verify accepted an HS256 token")
	}
}

// sig is "sig" in base64url. It is a placeholder signature for tokens that are never
// verified.
const sig = "c2ln"

// Parse returns the claims in order, along with the signing input and signature.
func TestParse(t *testing.T) {
	t.Parallel()
	input := encode(header) + "." + encode(claims)
	token, err := jws.Parse(input + "." + sig)
	if err != nil {
		t.Fatal(err)
	}
	var names, dates []string
	for _, m := range token.Claims {
		names = append(names, m.Name)
		if at, ok := jws.NumericDate(m); ok {
			dates = append(dates, m.Name+" "+at.Format(time.RFC3339Nano))
		}
	}
	if want := []string{"aud", "exp", "iss", "kubernetes.io", "sub"}; !slices.Equal(names, want) {
		t.Errorf("got claims %q, want %q", names, want)
	}
	if want := []string{"exp 2026-03-01T13:00:00.5Z"}; !slices.Equal(dates, want) {
		t.Errorf("got dates %q, want %q", dates, want)
	}
	if string(token.Signature) != "sig" || string(token.SigningInput) != input {
		t.Errorf("got signature %q and signing input %q, want sig and %q", token.Signature, token.SigningInput, input)
	}
}

// Parse rejects any token that is not in canonical compact serialization. It also rejects
// header parameters that change the token's meaning.
func TestParseRejects(t *testing.T) {
	t.Parallel()
	withHeader := func(text string) string { return encode(text) + "." + encode(claims) + "." + sig }
	withClaims := func(text string) string { return encode(header) + "." + encode(text) + "." + sig }
	valid := withHeader(header)

	for name, compact := range map[string]string{
		"empty":                 "",
		"two parts":             strings.TrimSuffix(valid, "."+sig),
		"five parts":            valid + "." + sig + "." + sig,
		"no signature":          strings.TrimSuffix(valid, sig),
		"too long":              withClaims(`{"a":"` + strings.Repeat("a", jws.MaxSize) + `"}`),
		"padding":               valid[:len(valid)-1] + "=",
		"line break":            valid + "\n",
		"unused bits set":       strings.TrimSuffix(valid, sig) + "c2l",
		"JSON serialization":    `{"protected":"` + encode(header) + `","payload":"e30","signature":"` + sig + `"}`,
		"crit":                  withHeader(`{"alg":"RS256","crit":["b64"],"b64":true}`),
		"b64":                   withHeader(`{"alg":"RS256","b64":false}`),
		"compressed":            withHeader(`{"alg":"RS256","zip":"DEF"}`),
		"uppercase header name": withHeader(`{"alg":"RS256","ALG":"none"}`),
		"alg null":              withHeader(`{"alg":null}`),
		"duplicate header name": withHeader(`{"alg":"RS256","alg":"none"}`),
		"duplicate claim":       withClaims(`{"sub":"a","\u0073ub":"b"}`),
		"lone surrogate":        withClaims(`{"sub":"\ud800"}`),
		"not UTF-8":             withClaims("{\"sub\":\"\xff\"}"),
		"claims are an array":   withClaims("[]"),
		"too deep":              withClaims(`{"a":` + strings.Repeat("[", jws.MaxDepth) + strings.Repeat("]", jws.MaxDepth) + `}`),
	} {
		if token, err := jws.Parse(compact); err == nil || token != nil {
			t.Errorf("%s: Parse returned %+v, %v; want an error", name, token, err)
		}
	}
}
