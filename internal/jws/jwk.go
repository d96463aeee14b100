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

// jwk has the members of a public key's JWK that Signet reads (RFC 7517 section 4, RFC 7518 section 6). All others
// are left out, so that a mistake in them, such as in the certificates of x5c, does not cost the key.
type jwk struct {
	Type       string `json:"kty"`
	KeyID      string `json:"kid,omitempty"`
	Algorithm  string `json:"alg,omitempty"`
	Use        string `json:"use,omitempty"`
	Operations texts  `json:"key_ops,omitempty"`
	Curve      string `json:"crv,omitempty"`
	Modulus    string `json:"n,omitempty"`
	Exponent   string `json:"e,omitempty"`
	X          string `json:"x,omitempty"`
	Y          string `json:"y,omitempty"`

	CertificateSHA1   string `json:"x5t,omitempty"`
	CertificateSHA256 string `json:"x5t#S256,omitempty"`
}

// Janssen and a library for C# write a list of one as a text.
type texts []string

func (t *texts) UnmarshalJSON(value []byte) error {
	if bytes.HasPrefix(value, []byte{'"'}) {
		value = slices.Concat([]byte{'['}, value, []byte{']'})
	}
	return json.Unmarshal(value, (*[]string)(t))
}

// ParseJWK reads a JWK. It returns an error for a private key, and for any other key that cannot verify
// signatures. The error follows the name of the place that has the key, as those of [ParseKeys] do.
//
// Many issuers and libraries write the numbers of a key in another way than RFC 7518 demands. ParseJWK spells them
// right before it judges the key.
func ParseJWK(text []byte) (jose.JSONWebKey, error) {
	if HasPrivateKey(text) {
		return jose.JSONWebKey{}, errPrivate
	}
	var members jwk
	if json.Unmarshal(text, &members) != nil {
		return jose.JSONWebKey{}, errUnfit
	}
	if len(members.Operations) > 0 && !slices.Contains(members.Operations, "verify") {
		return jose.JSONWebKey{}, errUnfit
	}
	if members.Use == "jwt-svid" { // SPIFFE's name for "sig"
		members.Use = "sig"
	}
	if members.Algorithm == members.Type { // as Gluu writes it: any algorithm that fits the type
		members.Algorithm = ""
	}
	certificateSHA1 := certificateHash(members.CertificateSHA1, 20)
	certificateSHA256 := certificateHash(members.CertificateSHA256, sha256.Size)
	members.CertificateSHA1, members.CertificateSHA256 = "", "" // go-jose refuses a key for a mistake in them
	members.spellRight()
	spelled, _ := json.Marshal(members) // cannot fail: the members are texts
	var key jose.JSONWebKey
	if key.UnmarshalJSON(spelled) != nil || !canVerify(&key) {
		return jose.JSONWebKey{}, errUnfit
	}
	if _, isEd25519 := key.Key.(ed25519.PublicKey); isEd25519 {
		// The key may say EdDSA and its tokens Ed25519, or the other way round.
		key.Algorithm = ""
	}
	key.CertificateThumbprintSHA1, key.CertificateThumbprintSHA256 = certificateSHA1, certificateSHA256
	return key, nil
}

// coordinateSizes are the lengths of the coordinates on each curve, in bytes (RFC 7518 section 6.2.1.2).
var coordinateSizes = map[string]int{"P-256": 32, "P-384": 48, "P-521": 66}

func (k *jwk) spellRight() {
	for _, number := range []*string{&k.Modulus, &k.Exponent, &k.X, &k.Y} {
		*number = toBase64URL(*number)
	}
	if size, isKnown := coordinateSizes[k.Curve]; isKnown {
		k.X = toCoordinate(k.X, size)
		k.Y = toCoordinate(k.Y, size)
	}
}

// Some libraries for Java pad with dots or commas, and others break lines.
func toBase64URL(text string) string {
	withoutPadding := strings.TrimRight(text, "=.,\r\n")
	return strings.NewReplacer("+", "-", "/", "_").Replace(withoutPadding)
}

// Many libraries write a coordinate as any other number: without its leading zeros, or with one more, by
// which Java marks a positive number.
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

func certificateHash(text string, size int) []byte {
	hash, err := base64.RawURLEncoding.DecodeString(toBase64URL(text))
	if err != nil || len(hash) != size {
		return nil
	}
	return hash
}

// HasPrivateKey reports whether a JSON text has a private key, as a JWK or in PEM, in whatever member it stands.
func HasPrivateKey(text []byte) bool {
	var value any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber() // else a number that is too large would be an error
	return decoder.Decode(&value) == nil && isPrivate(value)
}

// privateMembers are the members in which a JWK has its private key (RFC 7518 section 6, RFC 9964 section 3).
var privateMembers = []string{"d", "p", "q", "dp", "dq", "qi", "priv"}

// Programs write a public key's private members as null or as an empty text.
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
