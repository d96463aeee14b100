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
	"signet/vaultkeys/vaulttest"
)

// The key and the thumbprint are the example of RFC 7638 section 3.1.
func TestThumbprintIsRFC7638(t *testing.T) {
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
		t.Fatalf("Thumbprint = %q, %v", got, err)
	}
}

// Thumbprint refuses private and symmetric keys, and public keys that are incomplete.
func TestThumbprintRefusesOtherThanPublicKeys(t *testing.T) {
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
			t.Errorf("%s: thumbprint %q", name, kid)
		}
	}
}

// createPaddedKey creates keys for ring "es" until a coordinate of the key begins with a zero byte. The
// JWK must have that byte, too (RFC 7518 section 6.2.1.2). size is the length of a coordinate.
func createPaddedKey(t *testing.T, f *fixture, alg signer.Algorithm, size int) {
	t.Helper()
	for range 400 { // at least one key in 128 has such a coordinate
		f.vault.CreateKey("es", transit.ParamsOf(alg, 0).KeyType)
		pub, ok := f.vault.Public("es", 1).(*ecdsa.PublicKey)
		if !ok {
			t.Fatal("not an EC key")
		}
		point, err := pub.Bytes() // 4 || X || Y
		if err != nil {
			t.Fatal(err)
		}
		x, y := point[1:1+size], point[1+size:]
		if x[0] == 0 || y[0] == 0 {
			return
		}
	}
	t.Logf("%s: met no coordinate with a leading zero", alg)
}

// The JWK of an EC key has exactly the members that verifiers need, and coordinates of full length.
func TestJWKSMembers(t *testing.T) {
	t.Parallel()
	sizes := map[signer.Algorithm]int{signer.ES256: 32, signer.ES384: 48, signer.ES512: 66} // of a coordinate, in bytes
	for alg, size := range sizes {
		f := newFixture(t, nil, ring("es", alg))
		createPaddedKey(t, f, alg, size)
		f.load(t)
		var set struct {
			Keys []map[string]string `json:"keys"`
		}
		if err := json.Unmarshal(f.rings.JWKS().Body, &set); err != nil || len(set.Keys) != 1 {
			t.Fatalf("%s: %v %v", alg, set, err)
		}
		want := []string{"alg", "crv", "kid", "kty", "use", "x", "y"}
		if got := slices.Sorted(maps.Keys(set.Keys[0])); !slices.Equal(got, want) {
			t.Errorf("%s: members %v, want %v", alg, got, want)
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

// ParsePublic accepts a key only if its type, curve and length are those that the algorithm uses.
func TestParsePublicRefusesOtherKeys(t *testing.T) {
	t.Parallel()
	vault := vaulttest.New(nil)
	texts := map[string]string{} // the public key of each type, as Vault returns it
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
		texts[typ] = out.Keys["1"].PublicKey
	}
	for _, alg := range signer.Algorithms() {
		if alg.Symmetric() {
			continue
		}
		for typ, text := range texts {
			fits := transit.ParamsOf(alg, 0).KeyType == typ // 0 = the default size of an RSA key, 2048 bits
			if _, err := vaultkeys.ParsePublic(alg, 0, text); (err == nil) != fits {
				t.Errorf("%s with a %s key: %v", alg, typ, err)
			}
		}
	}
	if _, err := vaultkeys.ParsePublic(signer.RS256, 3072, texts["rsa-3072"]); err != nil {
		t.Errorf("RSA 3072: %v", err)
	}

	// Older versions of Vault wrote imported RSA keys in the form of PKCS #1.
	pkcs1, ok := vault.Public("rsa-2048", 1).(*rsa.PublicKey)
	if !ok {
		t.Fatal("not an RSA key")
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "RSA PUBLIC KEY", Bytes: x509.MarshalPKCS1PublicKey(pkcs1)})
	if _, err := vaultkeys.ParsePublic(signer.RS256, 0, string(text)); err != nil {
		t.Errorf("PKCS #1: %v", err)
	}
}

// Vault lists the versions by text, where "10" comes before "9". The JWK set has the newest version
// first, after version 1, which signs.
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

// ClockOffset returns the smallest difference between the clocks that explains an answer. Vault may
// have read its clock at any time between sent and received. Date has whole seconds, so Vault's clock
// may have been up to a second later.
func TestClockOffset(t *testing.T) {
	t.Parallel()
	date := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for name, tc := range map[string]struct {
		sent, received time.Duration // by the local clock, after the answer's Date
		want           time.Duration
	}{
		"equal":                  {sent: 0, received: 0, want: 0},
		"within the second":      {sent: time.Second, received: time.Second, want: 0},
		"ahead":                  {sent: 7 * time.Second, received: 7 * time.Second, want: 6 * time.Second},
		"behind":                 {sent: -6 * time.Second, received: -6 * time.Second, want: -6 * time.Second},
		"a slow answer":          {sent: -9 * time.Second, received: 9 * time.Second, want: 0},
		"slow and surely ahead":  {sent: 3 * time.Second, received: 9 * time.Second, want: 2 * time.Second},
		"slow and surely behind": {sent: -9 * time.Second, received: -2 * time.Second, want: -2 * time.Second},
	} {
		if got := vaultkeys.ClockOffset(date.Add(tc.sent), date.Add(tc.received), date); got != tc.want {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}

// Whatever text Vault answers, ParsePublic returns an error, or a key with a kid of the usual length.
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
	// index is the index of the algorithm in signer.Algorithms.
	f.Fuzz(func(t *testing.T, index int, text string) {
		algs := signer.Algorithms()
		if index < 0 || index >= len(algs) {
			return
		}
		pub, err := vaultkeys.ParsePublic(algs[index], 0, text)
		if err != nil {
			return
		}
		// Thumbprint may still refuse the key, such as a low-order Ed25519 point.
		if kid, err := vaultkeys.Thumbprint(pub); err == nil && len(kid) != 43 {
			t.Fatalf("kid %q", kid)
		}
	})
}

// A version number has only one form: no sign, no leading zero and no space.
func FuzzParseVersion(f *testing.F) {
	for _, seed := range []string{"1", "10", "0", "-1", "+1", "01", "1 ", "", "99999999999999999999"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if n, ok := transit.ParseVersion(text); ok && (n < 1 || strconv.Itoa(n) != text) {
			t.Fatalf("%q is version %d", text, n)
		}
	})
}
