package jws_test

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"math/big"
	"slices"
	"testing"

	"signet/internal/jws"
)

// A name that resembles a known algorithm must not get any of that algorithm's properties.
func TestUnknownAlgorithm(t *testing.T) {
	public := &rsa.PublicKey{N: new(big.Int).Lsh(big.NewInt(1), 2047), E: 65537}
	for _, name := range []string{"", "none", "RS1256", "PS", "HS384", "ES256K", "es256"} {
		if hash, keyType := jws.Hash(name), jws.KeyType(name); hash != 0 || keyType != "" {
			t.Errorf("%q: got hash %v and key type %q, want neither", name, hash, keyType)
		}
		if size, err := jws.SignatureSize(name, public); err == nil {
			t.Errorf("%q: got signature size %d, want an error", name, size)
		}
		if jws.CheckSignature(name, public, nil, nil) == nil || jws.Accepts(name) {
			t.Errorf("%q was accepted", name)
		}
	}
}

func TestAcceptedAlgorithmsAreImplemented(t *testing.T) {
	for _, name := range jws.Algorithms {
		if !slices.Contains(jws.Implemented(), name) || jws.KeyType(name) == jws.KeyTypeSymmetric {
			t.Errorf("%s is accepted from callers, but is not an implemented signature algorithm", name)
		}
	}
}

func TestIsPublicKey(t *testing.T) {
	modulus := func(bits uint) *big.Int { return new(big.Int).Lsh(big.NewInt(1), bits-1) }
	for name, c := range map[string]struct {
		key  any
		want bool
	}{
		"P-256":               {&ecdsa.PublicKey{Curve: elliptic.P256()}, true},
		"RSA-2048":            {&rsa.PublicKey{N: modulus(2048)}, true},
		"Ed25519":             {make(ed25519.PublicKey, ed25519.PublicKeySize), true},
		"P-224":               {&ecdsa.PublicKey{Curve: elliptic.P224()}, false},
		"RSA-2047":            {&rsa.PublicKey{N: modulus(2047)}, false},
		"short Ed25519":       {make(ed25519.PublicKey, 31), false},
		"private ECDSA key":   {&ecdsa.PrivateKey{PublicKey: ecdsa.PublicKey{Curve: elliptic.P256()}}, false},
		"private Ed25519 key": {make(ed25519.PrivateKey, ed25519.PrivateKeySize), false},
		"secret":              {make([]byte, 32), false},
		"nil":                 {nil, false},
		"nil ECDSA key":       {(*ecdsa.PublicKey)(nil), false},
		"nil RSA key":         {(*rsa.PublicKey)(nil), false},
	} {
		if got := jws.IsPublicKey(c.key); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestECDSASignatureLength(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	input := []byte("input")
	r, s, err := ecdsa.Sign(rand.Reader, key, jws.Digest("ES256", input))
	if err != nil {
		t.Fatal(err)
	}
	valid := slices.Concat(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32)))
	if err := jws.CheckSignature("ES256", key.Public(), input, valid); err != nil {
		t.Fatal(err)
	}
	padded := slices.Concat(valid[:32], []byte{0}, valid[32:]) // the same r and s
	for _, signature := range [][]byte{padded, valid[:31], nil} {
		if err := jws.CheckSignature("ES256", key.Public(), input, signature); err == nil || err.Error() != "invalid signature" {
			t.Errorf("%d bytes: got %v, want an invalid signature", len(signature), err)
		}
	}
}

func TestRawEd25519KeyLength(t *testing.T) {
	for size, want := range map[int]bool{31: false, 32: true, 33: false} {
		if _, err := jws.RawKeyParser("EdDSA")(make([]byte, size)); (err == nil) != want {
			t.Errorf("%d bytes: got %v, want accepted = %t", size, err, want)
		}
	}
}
