// Package transitparams describes how Vault's transit engine signs with each JWS algorithm:
// the request parameters, how many key versions it can store, and what a signature costs.
// It is separate from package transit so that the configuration can use it without
// depending on Vault's client.
package transitparams

import (
	"cmp"
	"encoding/base64"

	"signet/signer"
)

// HMACKeyBytes is the size of the hmac keys that Signet creates. It equals the SHA-256
// block size. RFC 7518 section 3.2 requires at least 32 bytes.
const HMACKeyBytes = 64

// Params holds the transit parameters for a JWS algorithm. Transit's defaults are
// unsuitable for JWS: RSA uses PSS with the maximum salt length, and ECDSA uses ASN.1
// encoding and SHA-256 regardless of the curve
// (https://developer.hashicorp.com/vault/api-docs/secret/transit#sign-data).
type Params struct {
	KeyType            string // the "type" of the transit key; for ML-DSA, OpenBao's name
	HashAlgorithm      string // "hash_algorithm"; empty for Ed25519 and ML-DSA, which have a built-in hash
	SignatureAlgorithm string // "signature_algorithm", RSA only: pkcs1v15 or pss
	SaltLength         string // "salt_length", PSS only: "hash" (RFC 7518 section 3.5)
	// MarshalingAlgorithm is the "marshaling_algorithm" parameter. The value "jws" selects
	// base64url and, for ECDSA, the raw R||S format (RFC 7518 section 3.4). The field is
	// empty for HMAC, because transit/hmac has no such parameter.
	MarshalingAlgorithm string
	// Prehashed means that the "input" parameter holds the digest rather than the message.
	// This is cheaper for Vault and makes its audit log searchable by digest.
	Prehashed bool
	KeySize   int // "key_size" in bytes, only for creating hmac keys
	// ParameterSet is set only for ML-DSA. Vault Enterprise has one key type for all of
	// ML-DSA, [EnterpriseMLDSA], and takes this value as "parameter_set".
	ParameterSet string

	// MaxVersions is the number of versions that fit in a key, measured on Vault 1.21 and
	// rounded down. Vault stores all of a key's untrimmed versions in one storage entry,
	// which is limited to 1 MiB with Raft storage. Once the entry is full, rotation fails
	// with HTTP 500 (https://github.com/hashicorp/vault/issues/26309).
	// For ML-DSA, it is calculated instead.
	MaxVersions int
	// MaxBatch, if nonzero, limits the signatures in one request because of their size.
	MaxBatch int
	Cost     Cost
}

// EnterpriseMLDSA is the type of every ML-DSA key in Vault Enterprise.
const EnterpriseMLDSA = "ml-dsa"

// MLDSAKeyType returns the [Params.KeyType] of an ML-DSA parameter set, such as "65".
func MLDSAKeyType(parameterSet string) string { return "mldsa-" + parameterSet }

// A Cost classifies the CPU time that Vault spends on a signature, compared with the request
// that carries it (about 640 µs). It determines how signatures are batched.
type Cost int

const (
	// Cheap signatures cost far less than a request (about 65 µs).
	Cheap Cost = iota + 1
	// Moderate signatures cost a sizable part of a request.
	Moderate
	// Slow signatures can cost so much that a full batch would time out.
	Slow
)

// table has a row for each of [signer.Algorithms]. [Of] completes the RSA rows from rsaKeys.
var table = map[signer.Algorithm]Params{
	signer.ES256: {KeyType: "ecdsa-p256", HashAlgorithm: "sha2-256", MarshalingAlgorithm: "jws", Prehashed: true, MaxVersions: 1700, Cost: Cheap},
	signer.ES384: {KeyType: "ecdsa-p384", HashAlgorithm: "sha2-384", MarshalingAlgorithm: "jws", Prehashed: true, MaxVersions: 1300, Cost: Moderate},
	signer.ES512: {KeyType: "ecdsa-p521", HashAlgorithm: "sha2-512", MarshalingAlgorithm: "jws", Prehashed: true, MaxVersions: 1100, Cost: Moderate},
	signer.RS256: rsa("sha2-256", "pkcs1v15", ""),
	signer.RS384: rsa("sha2-384", "pkcs1v15", ""),
	signer.RS512: rsa("sha2-512", "pkcs1v15", ""),
	signer.PS256: rsa("sha2-256", "pss", "hash"),
	signer.PS384: rsa("sha2-384", "pss", "hash"),
	signer.PS512: rsa("sha2-512", "pss", "hash"),
	signer.EdDSA: {KeyType: "ed25519", MarshalingAlgorithm: "jws", MaxVersions: 3600, Cost: Cheap},
	signer.HS256: {KeyType: "hmac", HashAlgorithm: "sha2-256", KeySize: HMACKeyBytes, MaxVersions: 3800, Cost: Cheap},

	signer.MLDSA44: mldsa("44", 2560, 1312, 2420),
	signer.MLDSA65: mldsa("65", 4032, 1952, 3309),
	signer.MLDSA87: mldsa("87", 4896, 2592, 4627),
}

// mldsa derives a row from the sizes in bytes of a private key, a public key and a
// signature (FIPS 204 table 2).
func mldsa(parameterSet string, private, public, signature int) Params {
	const (
		// A version is assumed to hold the expanded private key, although a server may
		// store only its 32-byte seed. The other fields take less than a whole Ed25519
		// version does. A fifth of the storage entry is left as a margin.
		versionOverhead = 300
		maxEntry        = (1 << 20) * 4 / 5
		// At this size, the responses to the 64 requests that may be in flight total 32
		// MiB. A result's reference, version and JSON syntax take about 90 bytes.
		resultOverhead = 128
		maxResponse    = 512 << 10
	)

	encoded := base64.StdEncoding.EncodedLen
	return Params{
		KeyType:             MLDSAKeyType(parameterSet),
		ParameterSet:        parameterSet,
		MarshalingAlgorithm: "jws",
		Cost:                Moderate,
		MaxVersions:         maxEntry / (encoded(private) + encoded(public) + versionOverhead),
		MaxBatch:            maxResponse / (encoded(signature) + resultOverhead),
	}
}

func rsa(hash, padding, salt string) Params {
	return Params{HashAlgorithm: hash, SignatureAlgorithm: padding, SaltLength: salt, MarshalingAlgorithm: "jws", Prehashed: true, Cost: Slow}
}

// rsaKeys holds the fields that depend on the size of an RSA key.
var rsaKeys = map[int]Params{
	2048: {KeyType: "rsa-2048", MaxVersions: 280},
	3072: {KeyType: "rsa-3072", MaxVersions: 190},
	4096: {KeyType: "rsa-4096", MaxVersions: 140},
}

// Of returns the parameters for the given algorithm. The rsaBits argument applies only to
// RSA and defaults to 2048. For an unknown algorithm or RSA key size, Of returns the zero
// Params, whose empty KeyType matches no key.
func Of(a signer.Algorithm, rsaBits int) Params {
	p, known := table[a]
	if !known || !a.RSA() {
		return p
	}
	key, known := rsaKeys[cmp.Or(rsaBits, 2048)]
	if !known {
		return Params{}
	}
	p.KeyType, p.MaxVersions = key.KeyType, key.MaxVersions
	return p
}
