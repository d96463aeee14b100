//go:build go1.27

package jws_test

import (
	"crypto/mldsa"
	"encoding/json"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"signet/internal/jws"
	"signet/testutil/pemtest"
)

func newMLDSAKey(t *testing.T, params mldsa.Parameters) *mldsa.PrivateKey {
	t.Helper()
	private, err := mldsa.GenerateKey(params)
	if err != nil {
		t.Fatal(err)
	}
	return private
}

func TestMLDSARequiresEmptyContext(t *testing.T) {
	input := []byte("header.payload")
	for _, params := range []mldsa.Parameters{mldsa.MLDSA44(), mldsa.MLDSA65(), mldsa.MLDSA87()} {
		name, private := params.String(), newMLDSAKey(t, params)
		if size, err := jws.SignatureSize(name, nil); err != nil || size != params.SignatureSize() {
			t.Errorf("%s: got signature size %d, %v; want %d", name, size, err, params.SignatureSize())
		}
		for context, want := range map[string]bool{"": true, "jwt": false} {
			signature, err := private.Sign(nil, input, &mldsa.Options{Context: context})
			if err != nil {
				t.Fatal(err)
			}
			if err := jws.CheckSignature(name, private.Public(), input, signature); (err == nil) != want {
				t.Errorf("%s with context %q: got %v, want valid = %v", name, context, err, want)
			}
		}
		for _, key := range []any{private, (*mldsa.PublicKey)(nil), new(mldsa.PublicKey)} {
			if jws.IsPublicKey(key) {
				t.Errorf("%s: a private or uninitialized %T counts as a public key", name, key)
			}
		}
	}
}

// Clients and external issuers cannot use ML-DSA, but an auditor must be able to read
// Signet's own ML-DSA keys.
func TestOnlyOwnKeysMayBeMLDSA(t *testing.T) {
	private := newMLDSAKey(t, mldsa.MLDSA65())
	jwk, err := json.Marshal(jose.JSONWebKey{Key: private.Public(), KeyID: "pq"})
	if err != nil {
		t.Fatal(err)
	}

	for format, text := range map[string]string{
		"JWK": string(jwk), "JWKS": `{"keys":[` + string(jwk) + `]}`, "PEM": pemtest.Public(t, private.Public()),
	} {
		if _, err := jws.ParseKeys([]byte(text)); err == nil {
			t.Errorf("%s: ParseKeys accepted the key", format)
		}

		keys, err := jws.ParseOwnKeys([]byte(text))
		if err != nil {
			t.Fatalf("%s: %v", format, err)
		}

		if len(keys) != 1 {
			t.Fatalf("%s: got %d keys, want 1", format, len(keys))
		}
		if !private.PublicKey().Equal(keys[0].Key) {
			t.Errorf("%s: ParseOwnKeys returned another key", format)
		}
	}

	if _, err := jws.ParseJWK(jwk); err == nil || jws.Accepts("ML-DSA-65") {
		t.Error("ML-DSA is accepted for DPoP proofs or assertions")
	}
}
