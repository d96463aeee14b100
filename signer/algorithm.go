package signer

import (
	"crypto"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"signet/internal/jws"
)

// Algorithm is a JWS "alg" value (RFC 7518 section 3.1, RFC 8037, RFC 9964).
// [ParseAlgorithm] accepts only those in [Algorithms], so it never accepts "none".
type Algorithm string

// The algorithms for which Vault's transit engine produces valid JWS signatures.
const (
	ES256 Algorithm = "ES256"
	ES384 Algorithm = "ES384"
	ES512 Algorithm = "ES512"
	RS256 Algorithm = "RS256"
	RS384 Algorithm = "RS384"
	RS512 Algorithm = "RS512"
	PS256 Algorithm = "PS256"
	PS384 Algorithm = "PS384"
	PS512 Algorithm = "PS512"
	EdDSA Algorithm = "EdDSA"
	HS256 Algorithm = "HS256"

	MLDSA44 Algorithm = "ML-DSA-44"
	MLDSA65 Algorithm = "ML-DSA-65"
	MLDSA87 Algorithm = "ML-DSA-87"
)

// Algorithms returns the algorithms that this binary can use, starting with the default.
func Algorithms() []Algorithm {
	var all []Algorithm
	for _, name := range jws.Implemented() {
		if jws.Unavailable(name) == nil {
			all = append(all, Algorithm(name))
		}
	}
	return all
}

// ParseAlgorithm returns the algorithm named s. Names are case-sensitive (RFC 7515
// section 4.1.1).
func ParseAlgorithm(s string) (Algorithm, error) {
	if err := jws.Unavailable(s); err != nil {
		return "", fmt.Errorf("cannot use %s: %w", s, err)
	}
	if slices.Contains(jws.Implemented(), s) {
		return Algorithm(s), nil
	}
	return "", fmt.Errorf("unknown algorithm %q: use one of %s", s, AlgorithmList())
}

// AlgorithmList returns a comma-separated list of algorithms for use in error messages.
func AlgorithmList() string { return strings.Join(jws.Implemented(), ", ") }

// Hash returns the hash function whose digest the algorithm signs. It returns 0 for EdDSA
// and ML-DSA, which sign the message itself.
func (a Algorithm) Hash() crypto.Hash { return jws.Hash(string(a)) }

// Digest hashes input with [Algorithm.Hash]. It panics if there is none.
func (a Algorithm) Digest(input []byte) []byte { return jws.Digest(string(a), input) }

// Symmetric reports whether the algorithm is a MAC (RFC 7518 section 3.2). A MAC has no
// public key, so third parties must use introspection to verify such tokens.
func (a Algorithm) Symmetric() bool { return jws.KeyType(string(a)) == jws.KeyTypeSymmetric }

// RSA reports whether the algorithm uses an RSA key (RFC 7518 sections 3.3 and 3.5).
func (a Algorithm) RSA() bool { return jws.KeyType(string(a)) == jws.KeyTypeRSA }

// PostQuantum reports whether the algorithm is ML-DSA (RFC 9964). Some verifiers reject a
// whole JWKS that contains such a key.
func (a Algorithm) PostQuantum() bool { return jws.KeyType(string(a)) == jws.KeyTypeAKP }

// kidLength is the length of a SHA-256 hash in unpadded base64url.
const kidLength = 43

// IsKID reports whether s is a well-formed key ID, that is, a SHA-256 hash in unpadded
// base64url. It checks the length of s as well as the decoded length, because the decoder
// ignores line breaks.
func IsKID(s string) bool {
	sum, err := base64.RawURLEncoding.Strict().DecodeString(s)
	return err == nil && len(sum) == sha256.Size && len(s) == kidLength
}

var errKeyType = errors.New("key does not match its algorithm")

// CheckSignature verifies sig, the decoded JWS signature of input. It uses the key's
// algorithm, never the attacker-controlled alg header (RFC 8725 section 3.1).
//
// It returns an error for HS256; use [Backend.VerifyMAC] instead.
func CheckSignature(key Key, input, sig []byte) error {
	return jws.CheckSignature(string(key.Algorithm), key.Public, input, sig)
}

// SignatureSize returns the length in bytes of the signatures that key produces (RFC 7518
// sections 3.2 to 3.5, RFC 8032 section 5.1.6). It returns an error if the algorithm is
// unknown, or if it is an RSA algorithm and key is not an RSA key.
func SignatureSize(key Key) (int, error) {
	size, err := jws.SignatureSize(string(key.Algorithm), key.Public)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errKeyType, err)
	}
	return size, nil
}
