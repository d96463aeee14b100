package signertest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"fmt"

	"github.com/go-jose/go-jose/v4"

	"signet/signer"
)

// newVersion generates a key version. It panics on an unknown algorithm.
func newVersion(name string, a signer.Algorithm, number int) version {
	v := version{key: signer.Key{Ring: name, Version: number, Algorithm: a}}
	switch a {
	case signer.ES256:
		v.private = must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	case signer.ES384:
		v.private = must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader))
	case signer.ES512:
		v.private = must(ecdsa.GenerateKey(elliptic.P521(), rand.Reader))
	case signer.RS256, signer.RS384, signer.RS512, signer.PS256, signer.PS384, signer.PS512:
		v.private = rsaKey(name, number)
	case signer.EdDSA:
		_, private, err := ed25519.GenerateKey(rand.Reader)
		v.private = must(private, err)
	case signer.MLDSA44, signer.MLDSA65, signer.MLDSA87:
		v.private = GenerateMLDSA(a)
	case signer.HS256:
		v.secret = make([]byte, 64)
		must(rand.Read(v.secret))
		sum := sha256.Sum256(mac(v.secret, []byte("signet-kid")))
		v.key.KID = base64.RawURLEncoding.EncodeToString(sum[:])
		return v
	default:
		panic("signertest: unknown algorithm " + string(a))
	}
	v.key.Public = v.private.Public()
	jwk := jose.JSONWebKey{Key: v.key.Public}
	v.key.KID = base64.RawURLEncoding.EncodeToString(must(jwk.Thumbprint(crypto.SHA256)))
	return v
}

func (v version) sign(input []byte) ([]byte, error) {
	if v.secret != nil {
		return mac(v.secret, input), nil
	}
	return SignAs(v.key.Algorithm, v.private, input)
}

// SignAs signs input with the given algorithm, which must be compatible with the key's type
// but need not be the key's configured algorithm. Tests use it to craft signatures that
// must be rejected.
func SignAs(a signer.Algorithm, private crypto.Signer, input []byte) ([]byte, error) {
	switch a {
	case signer.ES256, signer.ES384, signer.ES512:
		private, ok := private.(*ecdsa.PrivateKey)
		if !ok {
			return nil, fmt.Errorf("%s requires an EC key", a)
		}
		r, s, err := ecdsa.Sign(rand.Reader, private, a.Digest(input))
		if err != nil {
			return nil, fmt.Errorf("signing: %w", err)
		}
		size := (private.Params().BitSize + 7) / 8
		sig := make([]byte, 2*size)
		r.FillBytes(sig[:size])
		s.FillBytes(sig[size:])
		return sig, nil
	case signer.PS256, signer.PS384, signer.PS512:
		return private.Sign(rand.Reader, a.Digest(input), &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash, Hash: a.Hash()})
	case signer.RS256, signer.RS384, signer.RS512:
		return private.Sign(rand.Reader, a.Digest(input), a.Hash())
	case signer.EdDSA, signer.MLDSA44, signer.MLDSA65, signer.MLDSA87:
		return private.Sign(rand.Reader, input, a.Hash())
	case signer.HS256:
		return nil, fmt.Errorf("%s has no private key", a)
	default:
		return nil, fmt.Errorf("unknown algorithm %s", a)
	}
}

func mac(secret, input []byte) []byte {
	m := hmac.New(sha256.New, secret)
	m.Write(input)
	return m.Sum(nil)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
