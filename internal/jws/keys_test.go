package jws_test

import (
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"math/big"
	"strings"
	"testing"

	"signet/internal/jws"
	"signet/testutil/pemtest"
)

// PEM keys may be surrounded by other text. An unusable, private or malformed key is an
// error and is never skipped silently.
func TestParsePEM(t *testing.T) {
	t.Parallel()
	ec, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	x25519, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	good := pemtest.Public(t, &ec.PublicKey)
	private := strings.ReplaceAll(good, "PUBLIC", "PRIVATE")
	indented := "  " + strings.ReplaceAll(good, "\n", "\n  ")
	truncated := good[:len(good)-30]
	weak := pemtest.Public(t, &rsa.PublicKey{N: new(big.Int).Lsh(big.NewInt(1), 1023), E: 65537}) // 1024 bits

	for name, test := range map[string]struct {
		text      string
		wantError string // empty if all keys parse
	}{
		"two keys":             {text: good + "\n" + good},
		"CRLF":                 {text: strings.ReplaceAll(good, "\n", "\r\n")},
		"leading comment":      {text: "billing, 2026\n" + good},
		"with a private key":   {text: good + private, wantError: "contains a private key"},
		"indented private key": {text: strings.ReplaceAll(indented, "PUBLIC", "PRIVATE"), wantError: "contains a private key"},
		"indented public key":  {text: indented, wantError: "malformed PEM"},
		"on one line":          {text: strings.ReplaceAll(good, "\n", " "), wantError: "malformed PEM"},
		"first key truncated":  {text: truncated + "\n" + good, wantError: "malformed PEM"},
		"second key truncated": {text: good + truncated, wantError: "malformed PEM"},
		"with a weak key":      {text: good + weak, wantError: "cannot verify signatures: use RSA (at least 2048 bits)"},
		"X25519 key":           {text: pemtest.Public(t, x25519.PublicKey()), wantError: "cannot verify signatures"},
	} {
		keys, err := jws.ParseKeys([]byte(test.text))
		if test.wantError != "" {
			if err == nil || !strings.Contains(err.Error(), test.wantError) {
				t.Errorf("%s: got error %v, want %q", name, err, test.wantError)
			}
			continue
		}
		if want := strings.Count(test.text, "BEGIN"); err != nil || len(keys) != want {
			t.Errorf("%s: got %d keys, %v; want %d", name, len(keys), err, want)
		}
	}
}

// An Ed25519 key verifies tokens whose alg is either EdDSA or Ed25519 (RFC 9864),
// regardless of which name the JWK specifies.
func TestEd25519(t *testing.T) {
	t.Parallel()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	members := `"kty":"OKP","crv":"Ed25519","x":"` + base64.RawURLEncoding.EncodeToString(public) + `"`
	jwks := []string{`{` + members + `}`, `{` + members + `,"alg":"EdDSA"}`, `{` + members + `,"alg":"Ed25519"}`}

	for alg, want := range map[string]bool{"EdDSA": true, "Ed25519": true, "Ed448": false} {
		input := encode(`{"alg":"`+alg+`"}`) + "." + encode(`{}`)
		signature := ed25519.Sign(private, []byte(input))
		token, err := jws.Parse(input + "." + encode(string(signature)))
		if err != nil {
			t.Fatal(err)
		}

		for _, jwk := range jwks {
			keys, err := jws.ParseKeys([]byte(jwk))
			if err != nil {
				t.Fatal(err)
			}

			found, _ := token.CandidateKeys(keys)
			if got := len(found) == 1 && token.Verify(found[0]) == nil; got != want {
				t.Errorf("alg %s with key %s: verified = %t, want %t", alg, jwk, got, want)
			}
		}
	}
}

func TestParseKeysLimitsAndFormats(t *testing.T) {
	t.Parallel()
	public, _, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	pem := pemtest.Public(t, public)
	jwk := `{"kty":"OKP","crv":"Ed25519","x":"` + encode(string(public)) + `"}`
	for name, c := range map[string]struct{ text, wantError string }{
		"100 PEM keys":          {strings.Repeat(pem, 100), ""},
		"101 PEM keys":          {strings.Repeat(pem, 101), "more than 100 keys"},
		"100 JWKs, one usable":  {`{"keys":[` + strings.Repeat("{},", 99) + jwk + "]}", ""},
		"101 JWKs, one usable":  {`{"keys":[` + strings.Repeat("{},", 100) + jwk + "]}", "more than 100 keys"},
		"kty of the wrong type": {`{"kty":1,"keys":[` + jwk + "]}", "neither a JWKS nor"},
		"SSH ECDSA key":         {"ecdsa-sha2-nistp256 AAAA", "SSH public key"},
	} {
		_, err := jws.ParseKeys([]byte(c.text))
		if (err == nil) != (c.wantError == "") || err != nil && !strings.Contains(err.Error(), c.wantError) {
			t.Errorf("%s: got error %v, want %q", name, err, c.wantError)
		}
	}
}
