package integration_test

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

	"signet/integration"
	"signet/testutil/filetest"
	"signet/testutil/pemtest"
)

var asymmetricAlgorithms = []string{"ES256", "ES384", "ES512", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "EdDSA"}

// ringOf returns the name of the ring that signs with an algorithm.
func ringOf(algorithm string) string { return "ring-" + strings.ToLower(algorithm) }

// TestAlgorithms issues a token with each algorithm. Four verifiers that share no code with
// Signet must accept it, using only the key of the JWK set that has the token's kid.
//
// HS256 is the exception: its key is secret, so it must not be in the JWK set, and APIs check its
// tokens by introspection.
func TestAlgorithms(t *testing.T) {
	t.Parallel()
	var rings []integration.Ring
	for _, algorithm := range append(slices.Clone(asymmetricAlgorithms), "HS256") {
		rings = append(rings, integration.Ring{Name: ringOf(algorithm), Algorithm: algorithm})
	}
	stack := integration.New(t, &integration.Options{Rings: rings})
	s := stack.Signet(0)
	jwks := s.Get(t, "/.well-known/jwks.json").Want(t, http.StatusOK).Body
	var set jose.JSONWebKeySet
	if err := json.Unmarshal(jwks, &set); err != nil {
		t.Fatalf("go-jose cannot read our JWK set: %v", err)
	}
	if len(set.Keys) != len(asymmetricAlgorithms) {
		t.Fatalf("%d keys in the JWK set, want one for each of %d asymmetric rings", len(set.Keys), len(asymmetricAlgorithms))
	}

	for _, algorithm := range asymmetricAlgorithms {
		t.Run(algorithm, func(t *testing.T) {
			token := s.IssueOn(t, stack.Demo, "user:alice", ringOf(algorithm))
			key := keyOf(t, set, token)
			if key.Algorithm != algorithm || key.Use != "sig" {
				t.Errorf("JWK alg %q use %q, want %q sig", key.Algorithm, key.Use, algorithm)
			}
			t.Run("go-oidc", func(t *testing.T) { verifyGoOIDC(t, s, token, algorithm) })
			t.Run("golang-jwt", func(t *testing.T) { verifyGolangJWT(t, token, algorithm, key) })
			t.Run("python3-jwt", func(t *testing.T) { verifyPython(t, token, algorithm, jwks) })
			t.Run("openssl", func(t *testing.T) { verifyOpenSSL(t, token, algorithm, key) })
		})
	}

	t.Run("HS256", func(t *testing.T) {
		token := s.IssueOn(t, stack.Demo, "user:alice", ringOf("HS256"))
		if slices.Contains(s.KIDs(t), kidOf(t, token)) {
			t.Error("the kid of an HS256 key is in the JWK set")
		}
		if bytes.Contains(jwks, []byte(`"oct"`)) || bytes.Contains(jwks, []byte(`"k":`)) {
			t.Error("the JWK set contains a symmetric key")
		}
		if !s.Active(t, stack.Demo, token) {
			t.Error("introspection calls an HS256 token inactive")
		}
		forged := token[:len(token)-2] + flip(token[len(token)-2:])
		if s.Active(t, stack.Demo, forged) {
			t.Error("introspection accepts an HS256 token with a changed MAC")
		}

		// Another library must compute the same MAC, so export the key from Vault. An external
		// Vault is left out: others use it too, and an exportable key stays exportable for ever.
		if integration.CurrentBackend(t) == integration.External {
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

// flip replaces each character of a base64url text by another one. The text stays valid, because both
// A and E may be the last character of a MAC.
func flip(s string) string {
	return strings.Map(func(r rune) rune {
		if r == 'A' {
			return 'E'
		}
		return 'A'
	}, s)
}

// tokenClaims returns the claims of a token, without verifying it.
func tokenClaims(t *testing.T, token string) map[string]any {
	t.Helper()
	_, payload, _ := splitToken(t, token)
	return decodePart(t, payload)
}

// splitToken returns the three parts of a token as they are, in base64url.
func splitToken(t *testing.T, token string) (header, payload, signature string) {
	t.Helper()
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		t.Fatalf("%q is no token", token)
	}
	return parts[0], parts[1], parts[2]
}

// decodePart decodes the header or the payload of a token.
func decodePart(t *testing.T, part string) (members map[string]any) {
	t.Helper()
	raw, err := base64.RawURLEncoding.DecodeString(part)
	if err != nil {
		t.Fatalf("decoding a token: %v", err)
	}
	if err := json.Unmarshal(raw, &members); err != nil {
		t.Fatalf("decoding a token: %v", err)
	}
	return members
}

// kidOf returns the kid in the header of a token.
func kidOf(t *testing.T, token string) string {
	t.Helper()
	header, _, _ := splitToken(t, token)
	kid, ok := decodePart(t, header)["kid"].(string)
	if !ok {
		t.Fatal("the token's header has no kid")
	}
	return kid
}

// keyOf returns the key of the JWK set that has the token's kid. It does not try other keys,
// because then a wrong kid would go unnoticed.
func keyOf(t *testing.T, set jose.JSONWebKeySet, token string) jose.JSONWebKey {
	t.Helper()
	keys := set.Key(kidOf(t, token))
	if len(keys) != 1 {
		t.Fatalf("%d keys in the JWK set for the token's kid, want 1", len(keys))
	}
	return keys[0]
}

// verifyGoOIDC verifies a token with go-oidc, which finds the JWK set by discovery.
func verifyGoOIDC(t *testing.T, s *integration.Signet, token, algorithm string) {
	t.Helper()
	provider, err := oidc.NewProvider(t.Context(), s.URL)
	if err != nil {
		t.Fatalf("discovery: %v", err)
	}
	// go-oidc compares ClientID with the audience of the token.
	verifier := provider.Verifier(&oidc.Config{ClientID: "https://api.example.com", SupportedSigningAlgs: []string{algorithm}})
	if _, err := verifier.Verify(t.Context(), token); err != nil {
		t.Error(err)
	}
}

// verifyGolangJWT verifies a token with golang-jwt, and with a clock that is a second behind. This
// library allows no difference between clocks. So it accepts a new token only if Signet has dated
// the token's nbf back by clock_skew, which is a second in a Stack.
func verifyGolangJWT(t *testing.T, token, algorithm string, key jose.JSONWebKey) {
	t.Helper()
	clock := jwt.WithTimeFunc(func() time.Time { return time.Now().Add(-time.Second) })
	parser := jwt.NewParser(jwt.WithValidMethods([]string{algorithm}), jwt.WithAudience("https://api.example.com"), jwt.WithExpirationRequired(), clock)
	if _, err := parser.Parse(token, func(*jwt.Token) (any, error) { return key.Key, nil }); err != nil {
		t.Error(err)
	}
}

// pythonVerifier verifies a token with PyJWT, and with a clock that is a second behind, as in
// verifyGolangJWT. PyJWT also refuses a token whose iat is in the future, and Signet does not date iat
// back. So the check of iat is switched off. The leeway that docs/verifying.md advises would do too, but
// would hide an nbf that is not dated back.
const pythonVerifier = `
import datetime, json, sys, jwt
class Behind(datetime.datetime):
    @classmethod
    def now(cls, tz=None): return super().now(tz) - datetime.timedelta(seconds=1)
jwt.api_jwt.datetime = Behind
given = json.load(sys.stdin)
kid = jwt.get_unverified_header(given["token"])["kid"]
key = [k for k in given["jwks"]["keys"] if k["kid"] == kid][0]
claims = jwt.decode(given["token"], jwt.PyJWK.from_dict(key).key, algorithms=[given["alg"]], audience="https://api.example.com", options={"verify_iat": False})
assert claims["sub"] == "user:alice", claims
`

// verifyPython runs pythonVerifier with a token and the JWK set.
func verifyPython(t *testing.T, token, algorithm string, jwks []byte) {
	t.Helper()
	python := needPyJWT(t)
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

// verifyOpenSSL verifies the signature of a token with openssl. openssl does not know JWTs, so it
// gets three files: the signed text, the signature and the public key.
func verifyOpenSSL(t *testing.T, token, algorithm string, key jose.JSONWebKey) {
	t.Helper()
	openssl := integration.NeedProgram(t, "openssl", "openssl")
	header, payload, encodedSignature := splitToken(t, token)
	signature, err := base64.RawURLEncoding.DecodeString(encodedSignature)
	if err != nil {
		t.Fatal(err)
	}
	if public, ok := key.Key.(*ecdsa.PublicKey); ok {
		signature = ecdsaSignatureInDER(t, signature, public)
	}
	publicFile := filetest.New(t, "public.pem", pemtest.Public(t, key.Key))
	signatureFile := filetest.New(t, "signature", signature)
	signedFile := filetest.New(t, "signed", header+"."+payload)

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

// ecdsaSignatureInDER converts the signature of a JWT, in which R and S have a fixed length
// (RFC 7518 section 3.4), into the DER form that openssl reads.
func ecdsaSignatureInDER(t *testing.T, signature []byte, key *ecdsa.PublicKey) []byte {
	t.Helper()
	size := (key.Curve.Params().BitSize + 7) / 8
	if len(signature) != 2*size {
		t.Fatalf("signature of %d bytes, want %d", len(signature), 2*size)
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

// TestFIPS runs Signet in Go's FIPS 140-3 mode. go-oidc must accept the tokens that Signet issues
// and refreshes.
func TestFIPS(t *testing.T) {
	stack := integration.New(t, &integration.Options{
		Rings: []integration.Ring{{Name: "signet-es256", Algorithm: "ES256"}, {Name: "signet-eddsa", Algorithm: "EdDSA"}},
		// The variable is set only after Vault has started, because it is meant for Signet alone.
		BeforeServe: func(*integration.Stack) { t.Setenv("GODEBUG", "fips140=on") },
	})
	s := stack.Signet(0)
	if !strings.Contains(s.Log(), `"fips140":"latest"`) {
		t.Error("the log does not say that the mode is on")
	}
	_, refreshToken := s.Pair(t, stack.Demo, "user:alice")
	provider, err := oidc.NewProvider(t.Context(), s.URL)
	if err != nil {
		t.Fatal(err)
	}
	verifier := provider.Verifier(&oidc.Config{ClientID: "https://api.example.com", SupportedSigningAlgs: []string{"ES256", "EdDSA"}})
	for _, token := range []string{
		s.Refresh(t, stack.Demo, refreshToken).Want(t, http.StatusOK).String(t, "access_token"),
		s.IssueOn(t, stack.Demo, "user:alice", "signet-eddsa"),
	} {
		if _, err := verifier.Verify(t.Context(), token); err != nil {
			t.Error(err)
		}
	}
}
