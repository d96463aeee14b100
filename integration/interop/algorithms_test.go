package interop

import (
	"bytes"
	"crypto/ecdsa"
	"encoding/asn1"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/big"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"github.com/golang-jwt/jwt/v5"

	"signet/integration/harness"
	"signet/integration/shipped/manual"
	"signet/testutil"
	"signet/testutil/pemtest"
)

var asymmetricAlgorithms = []string{"ES256", "ES384", "ES512", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "EdDSA"}

// ringOf returns the name of the ring that uses the given algorithm.
func ringOf(algorithm string) string { return "ring-" + strings.ToLower(algorithm) }

// TestAlgorithms checks that four independent verifiers accept a token signed with each
// algorithm, using only the JWKS key that matches the token's kid. An HS256 key is secret,
// so it must not appear in the JWKS, and HS256 tokens are checked by introspection instead.
func TestAlgorithms(t *testing.T) {
	t.Parallel()
	var rings []harness.Ring
	for _, algorithm := range append(slices.Clone(asymmetricAlgorithms), "HS256") {
		rings = append(rings, harness.Ring{Name: ringOf(algorithm), Algorithm: algorithm})
	}
	stack := harness.New(t, &harness.Options{Rings: rings})
	s := stack.Signet(0)
	jwks := s.Get(t, "/.well-known/jwks.json").Want(t, http.StatusOK).Body
	var set jose.JSONWebKeySet
	if err := json.Unmarshal(jwks, &set); err != nil {
		t.Fatalf("go-jose cannot parse the JWKS: %v", err)
	}
	if len(set.Keys) != len(asymmetricAlgorithms) {
		t.Fatalf("got %d keys in the JWKS, want one for each of %d asymmetric rings", len(set.Keys), len(asymmetricAlgorithms))
	}

	for _, algorithm := range asymmetricAlgorithms {
		t.Run(algorithm, func(t *testing.T) {
			token := s.IssueWithRing(t, stack.Demo, "user:alice", ringOf(algorithm))
			key := keyOf(t, set, token)
			if key.Algorithm != algorithm || key.Use != "sig" {
				t.Errorf("JWK has alg %q and use %q, want %q and \"sig\"", key.Algorithm, key.Use, algorithm)
			}
			t.Run("go-oidc", func(t *testing.T) { verifyGoOIDC(t, s, token, algorithm) })
			t.Run("golang-jwt", func(t *testing.T) { verifyGolangJWT(t, token, algorithm, key) })
			t.Run("python3-jwt", func(t *testing.T) { verifyPython(t, token, algorithm, jwks) })
			t.Run("openssl", func(t *testing.T) { verifyOpenSSL(t, token, algorithm, key) })
		})
	}

	t.Run("HS256", func(t *testing.T) {
		token := s.IssueWithRing(t, stack.Demo, "user:alice", ringOf("HS256"))
		if slices.Contains(s.KIDs(t), harness.KID(t, token)) {
			t.Error("the JWKS lists the kid of an HS256 key")
		}
		if bytes.Contains(jwks, []byte(`"oct"`)) || bytes.Contains(jwks, []byte(`"k":`)) {
			t.Error("the JWKS contains a symmetric key")
		}
		if !s.Active(t, stack.Demo, token) {
			t.Error("introspection reports a valid HS256 token as inactive")
		}
		forgedToken := token[:len(token)-2] + flip(token[len(token)-2:])
		if s.Active(t, stack.Demo, forgedToken) {
			t.Error("introspection accepted an HS256 token with a tampered MAC")
		}

		// Export the key to check the MAC with another library. Skip this step on an
		// external Vault, because that server is shared and making a key exportable is
		// irreversible.
		if harness.CurrentBackend(t) == harness.External {
			return
		}
		stack.Vault.Configure(t, ringOf("HS256"), map[string]any{"exportable": true})
		exported, _ := stack.Vault.Must(t, http.MethodGet, "transit/export/hmac-key/"+ringOf("HS256"), nil)["keys"].(map[string]any)
		secret, err := base64.StdEncoding.DecodeString(fmt.Sprint(exported["1"]))
		if err != nil || len(secret) < 32 {
			t.Fatalf("the exported key has %d bytes, want at least 32 (RFC 7518 section 3.2): %v", len(secret), err)
		}
		verifyGolangJWT(t, token, "HS256", jose.JSONWebKey{Key: secret})
	})
}

// flip changes every character of a base64url string to A or E. The result can still be
// decoded, because an encoded MAC may end with either letter.
func flip(s string) string {
	return strings.Map(func(r rune) rune {
		if r == 'A' {
			return 'E'
		}
		return 'A'
	}, s)
}

// keyOf returns the JWKS key that has the token's kid. Trying the other keys as well would
// hide an incorrect kid.
func keyOf(t *testing.T, set jose.JSONWebKeySet, token string) jose.JSONWebKey {
	t.Helper()
	keys := set.Key(harness.KID(t, token))
	if len(keys) != 1 {
		t.Fatalf("got %d keys in the JWKS for the token's kid, want 1", len(keys))
	}
	return keys[0]
}

// verifyGoOIDC verifies a token with go-oidc, which locates the JWKS by discovery.
func verifyGoOIDC(t *testing.T, s *harness.Signet, token, algorithm string) {
	t.Helper()
	provider, err := oidc.NewProvider(t.Context(), s.URL)
	if err != nil {
		t.Fatalf("discovery: %v", err)
	}
	// go-oidc compares ClientID with the token's audience.
	verifier := provider.Verifier(&oidc.Config{ClientID: "https://api.example.com", SupportedSigningAlgs: []string{algorithm}})
	if _, err := verifier.Verify(t.Context(), token); err != nil {
		t.Error(err)
	}
}

// verifyGolangJWT verifies a token with golang-jwt, using a clock that is one second
// behind. The library allows no leeway, so verification succeeds only if Signet backdates
// nbf by clock_skew, which the test harness sets to one second.
func verifyGolangJWT(t *testing.T, token, algorithm string, key jose.JSONWebKey) {
	t.Helper()
	clock := jwt.WithTimeFunc(func() time.Time { return time.Now().Add(-time.Second) })
	parser := jwt.NewParser(jwt.WithValidMethods([]string{algorithm}), jwt.WithAudience("https://api.example.com"), jwt.WithExpirationRequired(), clock)
	if _, err := parser.Parse(token, func(*jwt.Token) (any, error) { return key.Key, nil }); err != nil {
		t.Error(err)
	}
}

// pythonVerifier is a script that verifies a token with PyJWT. Like verifyGolangJWT, it
// uses a clock that is one second behind. It disables the iat check, because PyJWT rejects
// an iat in the future and Signet does not backdate iat. Allowing leeway, as
// docs/integrate/verifying.md recommends, would hide a failure to backdate nbf.
const pythonVerifier = `
import datetime, json, sys, jwt
class SkewedDatetime(datetime.datetime):
    @classmethod
    def now(cls, tz=None): return super().now(tz) - datetime.timedelta(seconds=1)
jwt.api_jwt.datetime = SkewedDatetime
params = json.load(sys.stdin)
kid = jwt.get_unverified_header(params["token"])["kid"]
key = [k for k in params["jwks"]["keys"] if k["kid"] == kid][0]
claims = jwt.decode(params["token"], jwt.PyJWK.from_dict(key).key, algorithms=[params["alg"]], audience="https://api.example.com", options={"verify_iat": False})
assert claims["sub"] == "user:alice", claims
`

// verifyPython runs pythonVerifier.
func verifyPython(t *testing.T, token, algorithm string, jwks []byte) {
	t.Helper()
	python := manual.NeedPyJWT(t)
	in, err := json.Marshal(map[string]any{"token": token, "alg": algorithm, "jwks": json.RawMessage(jwks)})
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), python, "-c", pythonVerifier)
	cmd.Stdin = bytes.NewReader(in)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// verifyOpenSSL verifies a token's signature with openssl, which has no JWT support and
// takes the signing input, signature and public key as files.
func verifyOpenSSL(t *testing.T, token, algorithm string, key jose.JSONWebKey) {
	t.Helper()
	openssl := harness.NeedProgram(t, "openssl", "openssl")
	header, payload, encodedSignature := harness.SplitToken(t, token)
	signature, err := base64.RawURLEncoding.DecodeString(encodedSignature)
	if err != nil {
		t.Fatal(err)
	}
	if public, ok := key.Key.(*ecdsa.PublicKey); ok {
		signature = ecdsaSignatureToDER(t, signature, public)
	}
	publicFile := testutil.TempFile(t, "public.pem", pemtest.Public(t, key.Key))
	signatureFile := testutil.TempFile(t, "signature", signature)
	signedFile := testutil.TempFile(t, "signed", header+"."+payload)

	var args []string
	switch family := algorithm[:2]; family {
	case "ES", "RS", "PS":
		hash := "-sha" + algorithm[2:]
		args = []string{"dgst", hash, "-verify", publicFile, "-signature", signatureFile}
		if family == "PS" {
			args = append(args, "-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:digest")
		}
		args = append(args, signedFile)
	case "Ed":
		args = []string{"pkeyutl", "-verify", "-pubin", "-inkey", publicFile, "-sigfile", signatureFile, "-rawin", "-in", signedFile}
	default:
		t.Fatalf("no openssl command for %s", algorithm)
	}
	if out, err := exec.CommandContext(t.Context(), openssl, args...).CombinedOutput(); err != nil {
		t.Errorf("openssl %v: %v\n%s", args, err, out)
	}
}

// ecdsaSignatureToDER converts a JWS signature with fixed-length R and S (RFC 7518
// section 3.4) to the DER encoding that openssl expects.
func ecdsaSignatureToDER(t *testing.T, signature []byte, key *ecdsa.PublicKey) []byte {
	t.Helper()
	size := (key.Curve.Params().BitSize + 7) / 8
	if len(signature) != 2*size {
		t.Fatalf("got a %d-byte signature, want %d", len(signature), 2*size)
	}
	der, err := asn1.Marshal(struct{ R, S *big.Int }{
		R: new(big.Int).SetBytes(signature[:size]),
		S: new(big.Int).SetBytes(signature[size:]),
	})
	if err != nil {
		t.Fatal(err)
	}
	return der
}

// TestFIPS checks that go-oidc accepts tokens issued and refreshed in Go's FIPS 140-3 mode.
func TestFIPS(t *testing.T) {
	stack := harness.New(t, &harness.Options{
		Rings: []harness.Ring{{Name: "signet-es256", Algorithm: "ES256"}, {Name: "signet-eddsa", Algorithm: "EdDSA"}},
		// Set GODEBUG after Vault has started so that it affects only Signet.
		BeforeServe: func(*harness.Stack) { t.Setenv("GODEBUG", "fips140=on") },
	})
	s := stack.Signet(0)
	if !strings.Contains(s.Log(), `"fips140":"latest"`) {
		t.Error("the log does not report FIPS mode")
	}
	_, refreshToken := s.StartSession(t, stack.Demo, "user:alice")
	provider, err := oidc.NewProvider(t.Context(), s.URL)
	if err != nil {
		t.Fatal(err)
	}
	verifier := provider.Verifier(&oidc.Config{ClientID: "https://api.example.com", SupportedSigningAlgs: []string{"ES256", "EdDSA"}})
	for _, token := range []string{
		s.Refresh(t, stack.Demo, refreshToken).Want(t, http.StatusOK).String(t, "access_token"),
		s.IssueWithRing(t, stack.Demo, "user:alice", "signet-eddsa"),
	} {
		if _, err := verifier.Verify(t.Context(), token); err != nil {
			t.Error(err)
		}
	}
}
