package transit

import (
	"cmp"
	"strconv"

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
	KeyType            string // the "type" of the transit key
	HashAlgorithm      string // "hash_algorithm"; empty for Ed25519, which has a built-in hash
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
}

var params = map[signer.Algorithm]Params{
	signer.ES256: {KeyType: "ecdsa-p256", HashAlgorithm: "sha2-256", MarshalingAlgorithm: "jws", Prehashed: true},
	signer.ES384: {KeyType: "ecdsa-p384", HashAlgorithm: "sha2-384", MarshalingAlgorithm: "jws", Prehashed: true},
	signer.ES512: {KeyType: "ecdsa-p521", HashAlgorithm: "sha2-512", MarshalingAlgorithm: "jws", Prehashed: true},
	signer.RS256: rsa("sha2-256", "pkcs1v15", ""),
	signer.RS384: rsa("sha2-384", "pkcs1v15", ""),
	signer.RS512: rsa("sha2-512", "pkcs1v15", ""),
	signer.PS256: rsa("sha2-256", "pss", "hash"),
	signer.PS384: rsa("sha2-384", "pss", "hash"),
	signer.PS512: rsa("sha2-512", "pss", "hash"),
	signer.EdDSA: {KeyType: "ed25519", MarshalingAlgorithm: "jws"},
	signer.HS256: {KeyType: "hmac", HashAlgorithm: "sha2-256", KeySize: HMACKeyBytes},
}

// rsa returns the parameters of an RSA algorithm. KeyType is only a prefix, to which
// ParamsOf appends the key size.
func rsa(hash, padding, salt string) Params {
	return Params{
		KeyType: "rsa-", HashAlgorithm: hash, SignatureAlgorithm: padding, SaltLength: salt, MarshalingAlgorithm: "jws", Prehashed: true,
	}
}

// ParamsOf returns the transit parameters for the given algorithm. KeyType is empty if the
// algorithm is unknown. The rsaBits argument applies only to RSA and defaults to 2048.
func ParamsOf(a signer.Algorithm, rsaBits int) Params {
	p := params[a]
	if p.KeyType == "rsa-" {
		p.KeyType += strconv.Itoa(cmp.Or(rsaBits, 2048))
	}
	return p
}
