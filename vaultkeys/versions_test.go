package vaultkeys_test

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"testing"
	"time"

	"signet/signer"
	"signet/testutil/pemtest"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/transitparams"
	"signet/vaultkeys/vaulttest"
)

// The test vector is from RFC 7638 section 3.1.
func TestThumbprintMatchesRFC7638(t *testing.T) {
	t.Parallel()
	const n = "0vx7agoebGcQSuuPiLJXZptN9nndrQmbXEps2aiAFbWhM78LhWx4cbbfAAtVT86zwu1RK7aPFFxuhDR1L6tSoc_BJECPebWKRXjBZCiFV4n3oknjhMs" +
		"tn64tZ_2W-5JsGY4Hc5n9yBXArwl93lqt7_RN5w6Cf0h4QyQ5v-65YGjQR0_FDW2QvzqY368QQMicAtaSqzs8KJZgnYb9c7d0zgdAZHzu6qMQvRL5hajrn1n91CbOpbIS" +
		"D08qNLyrdkt-bFTWhAI4vMQFh6WeZu0fM4lFd2NcRwr3XPksINHaQ-G_xBniIqbw0Ls1jF44-csFCur-kEgU8awapJzKnqDKgw"
	raw, err := base64.RawURLEncoding.DecodeString(n)
	if err != nil {
		t.Fatal(err)
	}
	got, err := vaultkeys.Thumbprint(&rsa.PublicKey{N: new(big.Int).SetBytes(raw), E: 65537})
	if err != nil || got != "NzbLsXh8uDCcd-6MNwXF4W_7noWXFZAfHkxZsRGC9Xs" {
		t.Fatalf("Thumbprint = %q, %v; want the RFC's value", got, err)
	}
}

// Thumbprint rejects private, symmetric and incomplete keys.
func TestThumbprintRejectsNonPublicKeys(t *testing.T) {
	t.Parallel()
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, key := range map[string]crypto.PublicKey{
		"private":       private,
		"symmetric":     []byte("0123456789abcdef0123456789abcdef"),
		"nil":           nil,
		"nil EC":        (*ecdsa.PublicKey)(nil),
		"short Ed25519": ed25519.PublicKey("short"),
		"empty RSA":     &rsa.PublicKey{},
	} {
		if kid, err := vaultkeys.Thumbprint(key); err == nil {
			t.Errorf("%s: Thumbprint = %q, want an error", name, kid)
		}
	}
}

// createPaddedKey recreates the key of ring "es" until one of its coordinates has a leading
// zero byte, which the JWK must preserve (RFC 7518 section 6.2.1.2). The size argument is
// the length of a coordinate in bytes.
func createPaddedKey(t *testing.T, f *fixture, alg signer.Algorithm, size int) {
	t.Helper()
	for range 400 { // at least one key in 128 has such a coordinate
		f.vault.CreateKey("es", transitparams.Of(alg, 0).KeyType)
		pub, ok := f.vault.Public("es", 1).(*ecdsa.PublicKey)
		if !ok {
			t.Fatal("not an EC key")
		}
		point, err := pub.Bytes() // 0x04 || X || Y
		if err != nil {
			t.Fatal(err)
		}
		x, y := point[1:1+size], point[1+size:]
		if x[0] == 0 || y[0] == 0 {
			return
		}
	}
	t.Logf("%s: found no coordinate with a leading zero", alg)
}

// The JWK of an EC key has exactly the required members, and its coordinates are padded to
// their full length.
func TestJWKSMembers(t *testing.T) {
	t.Parallel()
	sizes := map[signer.Algorithm]int{signer.ES256: 32, signer.ES384: 48, signer.ES512: 66} // coordinate size in bytes

	for alg, size := range sizes {
		f := newFixture(t, nil, ring("es", alg))
		createPaddedKey(t, f, alg, size)
		f.load(t)
		var set struct {
			Keys []map[string]string `json:"keys"`
		}
		if err := json.Unmarshal(f.rings.JWKS().Body, &set); err != nil || len(set.Keys) != 1 {
			t.Fatalf("%s: got %v, %v; want one key", alg, set, err)
		}
		want := []string{"alg", "crv", "kid", "kty", "use", "x", "y"}
		if got := slices.Sorted(maps.Keys(set.Keys[0])); !slices.Equal(got, want) {
			t.Errorf("%s: members = %v, want %v", alg, got, want)
		}
		for name, value := range set.Keys[0] {
			if value == "" {
				t.Errorf("%s: member %q is empty", alg, name)
			}
		}

		for _, name := range []string{"x", "y"} {
			raw, err := base64.RawURLEncoding.DecodeString(set.Keys[0][name])
			if err != nil || len(raw) != size {
				t.Errorf("%s: %s has %d bytes, want %d (%v)", alg, name, len(raw), size, err)
			}
		}
	}
}

// A key's type, curve and size must match the algorithm.
func TestParsePublicRejectsMismatchedKeys(t *testing.T) {
	t.Parallel()
	vault := vaulttest.New(nil)
	encodedKeys := map[string]string{} // public keys by type, as Vault returns them
	for _, typ := range []string{"ecdsa-p256", "ecdsa-p384", "ecdsa-p521", "rsa-2048", "rsa-3072", "ed25519"} {
		vault.CreateKey(typ, typ)
		var out struct {
			Keys map[string]struct {
				PublicKey string `json:"public_key"`
			} `json:"keys"`
		}
		if _, err := vault.Read(t.Context(), "transit/keys/"+typ, &out); err != nil {
			t.Fatal(err)
		}
		encodedKeys[typ] = out.Keys["1"].PublicKey
	}
	for _, alg := range signer.Algorithms() {
		if alg.Symmetric() {
			continue
		}
		for typ, text := range encodedKeys {
			matches := transitparams.Of(alg, 0).KeyType == typ // 0 selects the default RSA size
			if _, err := vaultkeys.ParsePublic(alg, 0, text); (err == nil) != matches {
				t.Errorf("ParsePublic(%s) with a %s key: unexpected result, err = %v", alg, typ, err)
			}
		}
	}
	if _, err := vaultkeys.ParsePublic(signer.RS256, 3072, encodedKeys["rsa-3072"]); err != nil {
		t.Errorf("RSA 3072: %v", err)
	}

	// Older Vault versions return imported RSA keys in PKCS #1 form.
	pkcs1, ok := vault.Public("rsa-2048", 1).(*rsa.PublicKey)
	if !ok {
		t.Fatal("not an RSA key")
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "RSA PUBLIC KEY", Bytes: x509.MarshalPKCS1PublicKey(pkcs1)})
	if _, err := vaultkeys.ParsePublic(signer.RS256, 0, string(text)); err != nil {
		t.Errorf("PKCS #1: %v", err)
	}
}

// Vault sorts versions as strings, with "10" before "9". The JWKS must sort them
// numerically: the signing version (1) comes first, followed by the others from newest to
// oldest.
func TestVersionsSortAsNumbers(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	for range 11 {
		f.vault.Rotate("es")
	}
	f.load(t)
	want := []string{esKID(t, f, 1)}
	for version := 12; version > 1; version-- {
		want = append(want, esKID(t, f, version))
	}
	if got := f.kids(t); !slices.Equal(got, want) {
		t.Fatalf("got  %v\nwant %v", got, want)
	}
}

// ClockOffset returns the smallest offset that is consistent with the request's duration
// and the one-second resolution of Vault's Date header.
func TestClockOffset(t *testing.T) {
	t.Parallel()
	date := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for name, tc := range map[string]struct {
		sent, received time.Duration // local times, relative to the Date header
		want           time.Duration
	}{
		"clocks agree":                   {sent: 0, received: 0, want: 0},
		"within the header's resolution": {sent: time.Second, received: time.Second, want: 0},
		"local clock ahead":              {sent: 7 * time.Second, received: 7 * time.Second, want: 6 * time.Second},
		"local clock behind":             {sent: -6 * time.Second, received: -6 * time.Second, want: -6 * time.Second},
		"slow response":                  {sent: -9 * time.Second, received: 9 * time.Second, want: 0},
		"slow response, clock ahead":     {sent: 3 * time.Second, received: 9 * time.Second, want: 2 * time.Second},
		"slow response, clock behind":    {sent: -9 * time.Second, received: -2 * time.Second, want: -2 * time.Second},
	} {
		if got := vaultkeys.ClockOffset(date.Add(tc.sent), date.Add(tc.received), date); got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}

// For any input, ParsePublic either fails or returns a key with a well-formed kid.
func FuzzParsePublic(f *testing.F) {
	vault := vaulttest.New(nil)
	for _, typ := range []string{"ecdsa-p256", "ed25519", "rsa-2048"} {
		vault.CreateKey(typ, typ)
		for index := range signer.Algorithms() {
			f.Add(index, pemtest.Public(f, vault.Public(typ, 1)))
		}
	}

	ed25519Key := base64.StdEncoding.EncodeToString(make([]byte, ed25519.PublicKeySize))
	f.Add(slices.Index(signer.Algorithms(), signer.EdDSA), ed25519Key)

	// The index argument selects an algorithm from signer.Algorithms.
	f.Fuzz(func(t *testing.T, index int, text string) {
		algs := signer.Algorithms()
		if index < 0 || index >= len(algs) {
			return
		}

		pub, err := vaultkeys.ParsePublic(algs[index], 0, text)
		if err != nil {
			return
		}

		// Thumbprint may still reject the key, for example a low-order Ed25519 point.
		if kid, err := vaultkeys.Thumbprint(pub); err == nil && len(kid) != 43 {
			t.Fatalf("got kid %q, want 43 characters", kid)
		}
	})
}

// ParseVersion accepts only canonical version numbers, which have no sign, leading zeros or
// spaces.
func FuzzParseVersion(f *testing.F) {
	for _, seed := range []string{"1", "10", "0", "-1", "+1", "01", "1 ", "", "99999999999999999999"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if n, ok := transit.ParseVersion(text); ok && (n < 1 || strconv.Itoa(n) != text) {
			t.Fatalf("%q parsed as version %d", text, n)
		}
	})
}
