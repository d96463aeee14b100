package jws

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/big"
	"slices"
)

// A scheme describes one JWS algorithm. The zero scheme stands for an unknown algorithm,
// which no key suits.
type scheme struct {
	name    string      // the alg header
	keyType string      // the kty of its keys
	hash    crypto.Hash // zero if the message itself is signed
	// signatureSizes lists the signature lengths in bytes. Only RSA has several, one for each
	// usual modulus.
	signatureSizes []int

	// parseKey parses the raw bytes of a public key. It is nil if keys have no raw form.
	parseKey func(raw []byte) (crypto.PublicKey, error)
	// suits reports whether public is a public key for the algorithm, and verify checks a
	// signature with such a key. Both are nil for a MAC.
	suits  func(public crypto.PublicKey) bool
	verify func(public crypto.PublicKey, input, signature []byte) bool
	// unavailable returns the reason that this binary cannot use the algorithm, if any. It
	// is nil for the algorithms that every build has.
	unavailable func() error
}

// These are the key types of RFC 7518 section 6.1, RFC 8037 section 2 and RFC 9964 section 3.
const (
	KeyTypeEC        = "EC"
	KeyTypeRSA       = "RSA"
	KeyTypeOKP       = "OKP"
	KeyTypeAKP       = "AKP"
	KeyTypeSymmetric = "oct"
)

// schemes is the table of algorithms (RFC 7518 section 3, RFC 8037, RFC 9964), starting
// with Signet's default. Everything else is derived from it on use, so a file with a build
// constraint can complete rows in an init function.
var schemes = []scheme{
	ecdsaScheme("ES256", crypto.SHA256, elliptic.P256()),
	ecdsaScheme("ES384", crypto.SHA384, elliptic.P384()),
	ecdsaScheme("ES512", crypto.SHA512, elliptic.P521()),
	rsaScheme("RS256", crypto.SHA256, rsa.VerifyPKCS1v15),
	rsaScheme("RS384", crypto.SHA384, rsa.VerifyPKCS1v15),
	rsaScheme("RS512", crypto.SHA512, rsa.VerifyPKCS1v15),
	rsaScheme("PS256", crypto.SHA256, verifyPSS),
	rsaScheme("PS384", crypto.SHA384, verifyPSS),
	rsaScheme("PS512", crypto.SHA512, verifyPSS),
	ed25519Scheme("EdDSA"),
	{name: "HS256", keyType: KeyTypeSymmetric, hash: crypto.SHA256, signatureSizes: []int{sha256.Size}},
	mldsaScheme("ML-DSA-44", 2420), // the sizes are from FIPS 204 table 2
	mldsaScheme("ML-DSA-65", 3309),
	mldsaScheme("ML-DSA-87", 4627),
}

func ecdsaScheme(name string, hash crypto.Hash, curve elliptic.Curve) scheme {
	size := (curve.Params().BitSize + 7) / 8 // of r and of s
	return scheme{
		name:           name,
		keyType:        KeyTypeEC,
		hash:           hash,
		signatureSizes: []int{2 * size},
		suits: func(public crypto.PublicKey) bool {
			key, _ := public.(*ecdsa.PublicKey)
			return key != nil && key.Curve == curve
		},
		// The signature is a fixed-length R||S (RFC 7518 section 3.4), which rules out DER.
		// ecdsa.Verify rejects r and s outside [1, n-1] (CVE-2022-21449).
		verify: func(public crypto.PublicKey, input, signature []byte) bool {
			if len(signature) != 2*size {
				return false
			}
			key, _ := public.(*ecdsa.PublicKey)
			r := new(big.Int).SetBytes(signature[:size])
			s := new(big.Int).SetBytes(signature[size:])
			return ecdsa.Verify(key, digest(hash, input), r, s)
		},
	}
}

// minRSABits is the minimum RSA key size (RFC 7518 sections 3.3 and 3.5).
const minRSABits = 2048

func rsaScheme(name string, hash crypto.Hash, verify func(*rsa.PublicKey, crypto.Hash, []byte, []byte) error) scheme {
	return scheme{
		name:           name,
		keyType:        KeyTypeRSA,
		hash:           hash,
		signatureSizes: []int{2048 / 8, 3072 / 8, 4096 / 8},
		suits: func(public crypto.PublicKey) bool {
			key, _ := public.(*rsa.PublicKey)
			return key != nil && key.N != nil && key.N.BitLen() >= minRSABits
		},
		verify: func(public crypto.PublicKey, input, signature []byte) bool {
			key, _ := public.(*rsa.PublicKey)
			return verify(key, hash, digest(hash, input), signature) == nil
		},
	}
}

// verifyPSS requires the salt to be as long as the hash (RFC 7518 section 3.5).
func verifyPSS(public *rsa.PublicKey, hash crypto.Hash, hashed, signature []byte) error {
	return rsa.VerifyPSS(public, hash, hashed, signature, &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash})
}

func ed25519Scheme(name string) scheme {
	return scheme{
		name:           name,
		keyType:        KeyTypeOKP,
		signatureSizes: []int{ed25519.SignatureSize},
		parseKey: func(raw []byte) (crypto.PublicKey, error) {
			if len(raw) != ed25519.PublicKeySize {
				return nil, fmt.Errorf("an Ed25519 key must be %d bytes, got %d", ed25519.PublicKeySize, len(raw))
			}
			return ed25519.PublicKey(raw), nil
		},
		suits: func(public crypto.PublicKey) bool {
			key, _ := public.(ed25519.PublicKey)
			return len(key) == ed25519.PublicKeySize
		},
		verify: func(public crypto.PublicKey, input, signature []byte) bool {
			key, _ := public.(ed25519.PublicKey)
			return ed25519.Verify(key, input, signature)
		},
	}
}

var errNoMLDSA = errors.New("this binary was built with Go 1.26, and ML-DSA requires Go 1.27 or later")

// mldsaScheme returns a row that no key suits. With Go 1.27 or later, mldsa.go completes it.
// An older build still needs the row to explain why it rejects the algorithm.
func mldsaScheme(name string, signatureSize int) scheme {
	return scheme{
		name:           name,
		keyType:        KeyTypeAKP,
		signatureSizes: []int{signatureSize},
		parseKey:       func([]byte) (crypto.PublicKey, error) { return nil, errNoMLDSA },
		unavailable:    func() error { return errNoMLDSA },
	}
}

// lookup returns the named algorithm's row, or the zero scheme.
func lookup(algorithm string) scheme {
	if algorithm == Ed25519 {
		algorithm = "EdDSA"
	}
	for i := range schemes {
		if schemes[i].name == algorithm {
			return schemes[i]
		}
	}
	return scheme{}
}

// Implemented returns the algorithms that this package describes, starting with Signet's
// default. Some may be [Unavailable]. For those that callers may use, see [Algorithms].
func Implemented() []string {
	names := make([]string, len(schemes))
	for i := range schemes {
		names[i] = schemes[i].name
	}
	return names
}

// Unavailable returns an error that says why this binary cannot use an implemented
// algorithm, or nil if it can.
func Unavailable(algorithm string) error {
	if s := lookup(algorithm); s.unavailable != nil {
		return s.unavailable()
	}
	return nil
}

// KeyType returns the kty of the algorithm's keys, or "" if the algorithm is unknown.
func KeyType(algorithm string) string { return lookup(algorithm).keyType }

// Hash returns the hash function that an algorithm applies before signing (RFC 7518
// section 3.1). It returns 0 for EdDSA and ML-DSA, which sign the message itself, and for an
// unknown algorithm.
func Hash(algorithm string) crypto.Hash { return lookup(algorithm).hash }

// Digest hashes input with the algorithm's [Hash]. It panics if there is none.
func Digest(algorithm string, input []byte) []byte { return digest(Hash(algorithm), input) }

func digest(hash crypto.Hash, input []byte) []byte {
	h := hash.New()
	h.Write(input)
	return h.Sum(nil)
}

// SignatureSize returns the length in bytes of the algorithm's signatures (RFC 7518 sections
// 3.2 to 3.5, RFC 8032 section 5.1.6). The public key is needed only for RSA, whose
// signatures are as long as the modulus.
func SignatureSize(algorithm string, public crypto.PublicKey) (int, error) {
	switch s := lookup(algorithm); s.keyType {
	case "":
		return 0, fmt.Errorf("unknown algorithm %q", algorithm)
	case KeyTypeRSA:
		key, _ := public.(*rsa.PublicKey)
		if key == nil || key.N == nil {
			return 0, fmt.Errorf("%s with a public key of type %T", algorithm, public)
		}
		return key.Size(), nil
	default:
		return s.signatureSizes[0], nil
	}
}

// RawKeyParser returns the function that parses the raw bytes of the algorithm's public
// keys. It returns nil if they have no raw form, as is the case for RSA and ECDSA.
func RawKeyParser(algorithm string) func(raw []byte) (crypto.PublicKey, error) {
	return lookup(algorithm).parseKey
}

// suits reports whether public is a public key for the algorithm.
func suits(algorithm string, public crypto.PublicKey) bool {
	s := lookup(algorithm)
	return s.suits != nil && s.suits(public)
}

// IsPublicKey reports whether key is a public key for any algorithm. It returns false for
// private keys, secrets and short RSA keys.
func IsPublicKey(key any) bool {
	return slices.ContainsFunc(schemes, func(s scheme) bool { return s.suits != nil && s.suits(key) })
}

// CheckSignature verifies a decoded JWS signature over input. The public key must be
// trusted, and the algorithm must be chosen by the caller rather than taken from the token
// (RFC 8725 section 3.1).
func CheckSignature(algorithm string, public crypto.PublicKey, input, signature []byte) error {
	if !suits(algorithm, public) {
		return errKey
	}
	if !lookup(algorithm).verify(public, input, signature) {
		return errSignature
	}
	return nil
}
