package jws_test

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"signet/internal/jws"
	"signet/testutil/expect"
	"signet/testutil/pemtest"
)

type publicKey interface{ Equal(crypto.PublicKey) bool }

type members map[string]any

func membersOf(t testing.TB, public any) members {
	t.Helper()
	text, err := jose.JSONWebKey{Key: public, KeyID: "k"}.MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	var m members
	if err := json.Unmarshal(text, &m); err != nil {
		t.Fatal(err)
	}
	return m
}

func (m members) marshalWith(t testing.TB, changes members) string {
	t.Helper()
	changed := maps.Clone(m)
	maps.Copy(changed, changes)
	text, err := json.Marshal(changed)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func (m members) reencode(t testing.TB, encodeFn func(number []byte) string) members {
	t.Helper()
	changes := members{}
	for _, name := range []string{"n", "e", "x", "y"} {
		if text, ok := m[name].(string); ok {
			changes[name] = encodeFn(decodeNumber(t, text))
		}
	}
	return changes
}

func decodeNumber(t testing.TB, text string) []byte {
	t.Helper()
	number, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	return number
}

// newECKey returns a public key whose x coordinate has a leading zero byte. For P-256, that
// is true of one key in 256.
func newECKey(t testing.TB, curve elliptic.Curve) *ecdsa.PublicKey {
	t.Helper()
	for {
		key, err := ecdsa.GenerateKey(curve, rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		x, _ := membersOf(t, &key.PublicKey)["x"].(string)
		if decodeNumber(t, x)[0] == 0 {
			return &key.PublicKey
		}
	}
}

// Nonstandard encodings must parse to the same key as the RFC 7518 encoding.
func TestNonstandardEncodings(t *testing.T) {
	t.Parallel()
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	edKey, _, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	base64Encoders := map[string]func([]byte) string{
		"with padding":          base64.URLEncoding.EncodeToString,
		"with + and /":          base64.RawStdEncoding.EncodeToString,
		"with dots for padding": func(n []byte) string { return strings.ReplaceAll(base64.URLEncoding.EncodeToString(n), "=", ".") },
		"with trailing commas":  func(n []byte) string { return base64.RawURLEncoding.EncodeToString(n) + ",," },
		"with line breaks": func(n []byte) string {
			text := base64.StdEncoding.EncodeToString(n)
			return text[:len(text)/2] + "\r\n" + text[len(text)/2:] + "\r\n"
		},
	}

	zeroEncoders := map[string]func([]byte) string{
		"without leading zeros":      func(n []byte) string { return base64.RawURLEncoding.EncodeToString(bytes.TrimLeft(n, "\x00")) },
		"with an extra leading zero": func(n []byte) string { return base64.RawURLEncoding.EncodeToString(append([]byte{0}, n...)) },
	}

	for _, public := range []publicKey{&rsaKey.PublicKey, newECKey(t, elliptic.P256()), newECKey(t, elliptic.P384()), newECKey(t, elliptic.P521()), edKey} {
		m := membersOf(t, public)
		// A variant named after a product imitates that product's JWKs.
		variants := map[string]members{
			"canonical":         {},
			"UAA":               {"value": pemtest.Public(t, public)},
			"System.Text.Json":  {"d": nil, "dp": nil, "k": nil, "use": nil, "alg": nil, "key_ops": []string{}, "x5c": []string{}, "x5t": nil},
			"public key in x5c": {"x5c": []string{base64.StdEncoding.EncodeToString([]byte(pemtest.Public(t, public)))}, "x5t": "k"},
			"x5c as a string":   {"x5c": "MIIB", "x5t#S256": "wCAFGcBT8CeA4U2mYa4z3xg0-Zw="},
			"SPIFFE":            {"use": "jwt-svid"},
			"Janssen":           {"key_ops": "verify", "key_ops_type": []string{}, "exp": 1795780800000},
			"Gluu":              {"alg": m["kty"]},
		}

		for name, encodeFn := range base64Encoders {
			variants[name] = m.reencode(t, encodeFn)
		}
		if _, isEd25519 := public.(ed25519.PublicKey); !isEd25519 { // an Ed25519 x is not an integer
			for name, encodeFn := range zeroEncoders {
				variants[name] = m.reencode(t, encodeFn)
			}
		}

		for name, changes := range variants {
			text := m.marshalWith(t, changes)
			key, err := jws.ParseJWK([]byte(text))
			if err != nil {
				t.Fatalf("%s: %v: %s", name, err, text)
			}

			if !public.Equal(key.Key) {
				t.Errorf("%s: got another key from %s", name, text)
			}
			expect.Equal(t, name+": KeyID", key.KeyID, "k")

			set, err := jws.ParseKeys([]byte(`{"keys":[` + text + `]}`))
			if err != nil {
				t.Fatalf("%s, in a JWKS: %v", name, err)
			}

			if len(set) != 1 {
				t.Fatalf("%s, in a JWKS: got %d keys, want 1", name, len(set))
			}
			if !public.Equal(set[0].Key) {
				t.Errorf("%s, in a JWKS: got key %v, want %v", name, set[0].Key, public)
			}
		}
	}
}

// A private key invalidates the whole JWKS, even in a JWK that would otherwise be skipped.
func TestPrivateKeyInAnyMember(t *testing.T) {
	t.Parallel()
	public := newECKey(t, elliptic.P256())
	m := membersOf(t, public)
	validJWK := m.marshalWith(t, nil)
	publicPEM := pemtest.Public(t, public)
	privatePEM := strings.ReplaceAll(publicPEM, "PUBLIC", "PRIVATE")

	for name, jwk := range map[string]string{
		"d":                           m.marshalWith(t, members{"d": "AQ"}),
		"PEM in value":                m.marshalWith(t, members{"value": privatePEM}),
		"PEM of both keys":            m.marshalWith(t, members{"value": publicPEM + privatePEM}),
		"PEM in a nested member":      m.marshalWith(t, members{"keyPair": members{"files": []string{strings.ReplaceAll(privatePEM, "PRIVATE", "RSA PRIVATE")}}}),
		"nested JWK":                  m.marshalWith(t, members{"pair": json.RawMessage(m.marshalWith(t, members{"d": "AQ"}))}),
		"RSA primes without d":        `{"kty":"RSA","n":"AQAB","e":"AQAB","p":"Aw","q":"BQ"}`,
		"encryption key":              m.marshalWith(t, members{"use": "enc", "d": "AQ"}),
		"unknown key type":            `{"kty":"AKP","alg":"ML-DSA-44","pub":"AQ","priv":"AQ"}`,
		"with an out-of-range number": m.marshalWith(t, members{"d": "AQ", "serial": json.Number("1e999")}),
		"with escapes":                strings.ReplaceAll(m.marshalWith(t, members{"value": privatePEM}), "-----", `\u002d\u002d\u002d\u002d\u002d`),
	} {
		if _, err := jws.ParseJWK([]byte(jwk)); err == nil || !strings.Contains(err.Error(), "contains a private key") {
			t.Errorf("%s: got %v, want a private key error", name, err)
		}
		for _, set := range []string{`{"keys":[` + validJWK + `,` + jwk + `]}`, `{"keys":[` + validJWK + `],"other":` + jwk + `}`} {
			if _, err := jws.ParseKeys([]byte(set)); err == nil || !strings.Contains(err.Error(), "contains a private key") {
				t.Errorf("%s, in a JWKS: got %v, want a private key error", name, err)
			}
		}
	}
}

// An unusable key is skipped without invalidating the rest of the JWKS.
func TestUnusableKeys(t *testing.T) {
	t.Parallel()
	public := newECKey(t, elliptic.P256())
	m := membersOf(t, public)
	validJWK := m.marshalWith(t, nil)
	x, _ := m["x"].(string)

	for name, jwk := range map[string]string{
		"wrong x":             m.marshalWith(t, members{"x": "AQ"}),
		"coordinate too long": m.marshalWith(t, members{"x": "AQAB" + x}),
		"no x":                m.marshalWith(t, members{"x": nil}),
		"invalid base64":      m.marshalWith(t, members{"x": "!" + x[1:]}),
		"wrong curve":         m.marshalWith(t, members{"crv": "P-384"}),
		"unknown curve":       m.marshalWith(t, members{"crv": "secp256k1"}),
		"wrong algorithm":     m.marshalWith(t, members{"alg": "RS256"}),
		"kid is a number":     m.marshalWith(t, members{"kid": 1}),
		"for encryption":      m.marshalWith(t, members{"use": "enc"}),
		"only for signing":    m.marshalWith(t, members{"key_ops": []string{"sign"}}),
		"only for wrapping":   m.marshalWith(t, members{"key_ops": "wrapKey"}),
		"symmetric key":       `{"kty":"oct","k":"c2VjcmV0"}`,
		"no type":             `{"n":"AQAB"}`,
		"JSON string":         `"x"`,
	} {
		if _, err := jws.ParseJWK([]byte(jwk)); err == nil || !strings.Contains(err.Error(), "cannot verify signatures") {
			t.Errorf("%s: got %v, want an unusable key error", name, err)
		}

		keys, err := jws.ParseKeys([]byte(`{"keys":[` + jwk + `,` + validJWK + `]}`))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}

		if len(keys) != 1 {
			t.Fatalf("%s: got %d keys, want 1", name, len(keys))
		}
		if !public.Equal(keys[0].Key) {
			t.Errorf("%s: got key %v, want %v", name, keys[0].Key, public)
		}
	}
}

func TestUnusableKeyErrorNamesTheCause(t *testing.T) {
	t.Parallel()
	m := membersOf(t, newECKey(t, elliptic.P256()))
	for want, change := range map[string]members{
		`its "use" must`:       {"use": "enc"},
		`its "key_ops" must`:   {"key_ops": []string{"sign"}},
		`its "alg" must`:       {"alg": "RS256"},
		"the JWK is malformed": {"x": nil},
	} {
		if _, err := jws.ParseJWK([]byte(m.marshalWith(t, change))); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want an error containing %q", change, err, want)
		}
	}
}

// FuzzParseJWK checks that every accepted key is public and survives a round trip through
// its RFC 7518 encoding.
func FuzzParseJWK(f *testing.F) {
	m := membersOf(f, newECKey(f, elliptic.P256()))
	withoutLeadingZeros := m.reencode(f, func(n []byte) string { return base64.StdEncoding.EncodeToString(bytes.TrimLeft(n, "\x00")) })
	for _, changes := range []members{nil, withoutLeadingZeros, {"d": "AQ"}, {"x5t": "wCAFGcBT8CeA4U2mYa4z3xg0-Zw="}, {"x": ""}} {
		f.Add(m.marshalWith(f, changes))
	}
	f.Add(`{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS/7TyWQHOg7hcvPapiMlrwIaaPcHURo="}`)

	f.Fuzz(func(t *testing.T, text string) {
		key, err := jws.ParseJWK([]byte(text))
		if err != nil {
			return
		}
		public, isPublic := key.Key.(publicKey)

		marshaled, err := key.MarshalJSON()
		if err != nil || !isPublic {
			t.Fatalf("%q: got key type %T, error %v", text, key.Key, err)
		}

		reparsed, err := jws.ParseJWK(marshaled)
		if err != nil {
			t.Fatalf("%q: marshaled as %s, which does not parse: %v", text, marshaled, err)
		}

		if !public.Equal(reparsed.Key) {
			t.Errorf("%q: marshaled as %s, which is another key", text, marshaled)
		}
		if got, want := reparsed.CertificateThumbprintSHA1, key.CertificateThumbprintSHA1; !slices.Equal(got, want) {
			t.Errorf("%q: x5t = %x after marshaling, want %x", text, got, want)
		}
	})
}
