package jws

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"math/big"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

// jwk holds the public JWK members that Signet reads (RFC 7517 section 4, RFC 7518 section
// 6). All other members are dropped, so that a malformed x5c, for example, does not
// invalidate the key.
type jwk struct {
	Type       string     `json:"kty"`
	KeyID      string     `json:"kid,omitempty"`
	Algorithm  string     `json:"alg,omitempty"`
	Use        string     `json:"use,omitempty"`
	Operations stringList `json:"key_ops,omitempty"`
	Curve      string     `json:"crv,omitempty"`
	Modulus    string     `json:"n,omitempty"`
	Exponent   string     `json:"e,omitempty"`
	X          string     `json:"x,omitempty"`
	Y          string     `json:"y,omitempty"`
	// Public is the "pub" member of an AKP key (RFC 9964 section 3). Other key types may use
	// that name for anything.
	Public json.RawMessage `json:"pub,omitempty"`

	CertificateSHA1   string `json:"x5t,omitempty"`
	CertificateSHA256 string `json:"x5t#S256,omitempty"`
}

// A stringList is a JSON array of strings. It also accepts a bare string, which is how the
// Janssen identity server and one C# library encode a single-element list.
type stringList []string

func (l *stringList) UnmarshalJSON(value []byte) error {
	if bytes.HasPrefix(value, []byte{'"'}) {
		value = slices.Concat([]byte{'['}, value, []byte{']'})
	}
	return json.Unmarshal(value, (*[]string)(l))
}

// ParseJWK parses a JWK. It rejects private keys and keys that cannot verify signatures. As
// with [ParseKeys], callers should prefix errors with the name of the file or setting that
// holds the key.
//
// Many issuers and libraries deviate from RFC 7518 when encoding key parameters, so
// ParseJWK normalizes the parameters before validating the key.
func ParseJWK(text []byte) (jose.JSONWebKey, error) { return keyParser{}.parseJWK(text) }

func (p keyParser) parseJWK(text []byte) (jose.JSONWebKey, error) {
	if HasPrivateKey(text) {
		return jose.JSONWebKey{}, errPrivate
	}

	var members jwk
	if json.Unmarshal(text, &members) != nil {
		return jose.JSONWebKey{}, errMalformedJWK
	}
	if len(members.Operations) > 0 && !slices.Contains(members.Operations, "verify") {
		return jose.JSONWebKey{}, errKeyOps
	}

	if members.Use == "jwt-svid" { // SPIFFE's name for "sig"
		members.Use = "sig"
	}
	if members.Algorithm == members.Type { // Gluu sets alg to the key type to allow any algorithm
		members.Algorithm = ""
	}

	certificateSHA1 := decodeThumbprint(members.CertificateSHA1, 20)
	certificateSHA256 := decodeThumbprint(members.CertificateSHA256, sha256.Size)
	members.CertificateSHA1, members.CertificateSHA256 = "", "" // go-jose rejects the key if these are malformed

	members.normalize()
	normalized, _ := json.Marshal(members) // cannot fail: all members came from JSON
	var key jose.JSONWebKey
	if key.UnmarshalJSON(normalized) != nil {
		return jose.JSONWebKey{}, errMalformedJWK
	}
	if err := p.checkUsable(&key); err != nil {
		return jose.JSONWebKey{}, err
	}

	if _, isEd25519 := key.Key.(ed25519.PublicKey); isEd25519 {
		// The key's alg may be EdDSA while its tokens' alg is Ed25519, or vice versa.
		key.Algorithm = ""
	}
	key.CertificateThumbprintSHA1, key.CertificateThumbprintSHA256 = certificateSHA1, certificateSHA256
	return key, nil
}

// coordinateSizes maps curves to coordinate lengths in bytes (RFC 7518 section 6.2.1.2).
var coordinateSizes = map[string]int{"P-256": 32, "P-384": 48, "P-521": 66}

func (k *jwk) normalize() {
	if k.Type != KeyTypeAKP {
		k.Public = nil
	}
	for _, number := range []*string{&k.Modulus, &k.Exponent, &k.X, &k.Y} {
		*number = toBase64URL(*number)
	}
	if size, ok := coordinateSizes[k.Curve]; ok {
		k.X = toCoordinate(k.X, size)
		k.Y = toCoordinate(k.Y, size)
	}
}

// toBase64URL converts base64 variants to unpadded base64url. Some Java libraries pad with
// dots or commas, and others insert line breaks.
func toBase64URL(text string) string {
	withoutPadding := strings.TrimRight(text, "=.,\r\n")
	return strings.NewReplacer("+", "-", "/", "_").Replace(withoutPadding)
}

// toCoordinate re-encodes an elliptic curve coordinate as exactly size bytes. This is
// needed because many libraries strip leading zeros or, as in Java, prepend a zero sign
// byte.
func toCoordinate(text string, size int) string {
	decoded, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(decoded) == 0 {
		return text
	}
	number := new(big.Int).SetBytes(decoded)
	if number.BitLen() > 8*size {
		return text
	}
	return base64.RawURLEncoding.EncodeToString(number.FillBytes(make([]byte, size)))
}

func decodeThumbprint(text string, size int) []byte {
	hash, err := base64.RawURLEncoding.DecodeString(toBase64URL(text))
	if err != nil || len(hash) != size {
		return nil
	}
	return hash
}

// HasPrivateKey reports whether a JSON document contains a private key, in JWK or PEM
// format, at any depth.
func HasPrivateKey(text []byte) bool {
	var value any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber() // otherwise an out-of-range number is an error
	return decoder.Decode(&value) == nil && isPrivate(value)
}

// privateMembers lists the private JWK parameters (RFC 7518 section 6, RFC 9964 section 3).
var privateMembers = []string{"d", "p", "q", "dp", "dq", "qi", "priv"}

// isPrivate reports whether value contains a private key. It ignores null and empty private
// parameters, which some programs emit for public keys.
func isPrivate(value any) bool {
	switch value := value.(type) {
	case string:
		return strings.Contains(value, privatePEM)
	case []any:
		return slices.ContainsFunc(value, isPrivate)
	case map[string]any:
		for name, member := range value {
			text, _ := member.(string)
			isKeyPart := value["kty"] != nil && text != "" && slices.Contains(privateMembers, name)
			if isKeyPart || isPrivate(member) {
				return true
			}
		}
	}
	return false
}
