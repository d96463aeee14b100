//go:build go1.27

package interop

import (
	"crypto/mldsa"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/lestrrat-go/jwx/v3/jwk"
	"github.com/lestrrat-go/jwx/v3/jwt"

	"signet/integration/harness"
	"signet/testutil/testenv"
	"signet/vaultkeys/vaulttest"
)

// TestMLDSA runs an ES256 ring alongside a ring for each ML-DSA algorithm.
func TestMLDSA(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process) // Vault must reach the JWKS
	parameterSets := []mldsa.Parameters{mldsa.MLDSA44(), mldsa.MLDSA65(), mldsa.MLDSA87()}
	rings := []harness.Ring{{Name: ringOf("ES256"), Algorithm: "ES256"}}
	for _, params := range parameterSets {
		rings = append(rings, harness.Ring{Name: ringOf(params.String()), Algorithm: params.String()})
	}
	stack := harness.NewOn(t, harness.NewMLDSAVault(t, vaulttest.OpenBao), harness.Options{Rings: rings, RetryOn503: true})
	s := stack.Signet(0)
	issue := func(algorithm string) string {
		request := map[string]any{"subject": "user:alice", "scope": "orders:read", "ring": ringOf(algorithm)}
		return s.PostJSON(t, "/v1/tokens", stack.Demo, request).Want(t, http.StatusOK).String(t, "access_token")
	}
	const standardPath, completePath = "/.well-known/jwks.json", "/.well-known/jwks-all.json"

	complete := s.Get(t, completePath).Want(t, http.StatusOK).Body
	for _, params := range parameterSets {
		token := issue(params.String())
		t.Logf("an %s token has %d bytes", params, len(token))
		t.Run(params.String(), func(t *testing.T) { verifyMLDSA(t, complete, token, params) })
	}

	// These verifiers accept an ES256 token with the standard JWKS. They reject it with the
	// complete JWKS, which is why there are two documents.
	es256 := issue("ES256")
	stack.Vault.Must(t, http.MethodPost, "sys/auth/jwt", map[string]string{"type": "jwt"})
	stack.Vault.Must(t, http.MethodPost, "auth/jwt/role/api", map[string]string{"role_type": "jwt", "user_claim": "sub", "bound_audiences": "https://api.example.com"})
	for path, want := range map[string]bool{standardPath: true, completePath: false} {
		set, err := jwk.Parse(s.Get(t, path).Want(t, http.StatusOK).Body)
		if err == nil {
			_, err = jwt.Parse([]byte(es256), jwt.WithKeySet(set))
		}
		if (err == nil) != want {
			t.Errorf("jwx 3 with %s: got %v, want accepted = %v", path, err, want)
		}
		status, body := stack.Vault.Do(t, stack.Vault.RootToken, http.MethodPost, "auth/jwt/config", map[string]string{"jwks_url": s.URL + path, "jwt_supported_algs": "ES256"})
		if status/100 == 2 {
			status, body = stack.Vault.Do(t, "", http.MethodPost, "auth/jwt/login", map[string]string{"role": "api", "jwt": es256})
		}
		if (status == http.StatusOK) != want {
			t.Errorf("Vault's JWT auth method with %s: got %d %.300v, want accepted = %v", path, status, body, want)
		}
	}

	largest := issue("ML-DSA-87")
	for name, start := range map[string]gatewayStarter{"nginx": startNginx, "HAProxy": startHAProxy} {
		t.Run(name, func(t *testing.T) {
			api, replica := newRecordingAPI(t), strings.TrimPrefix(s.URL, "http://")
			addresses := gatewayAddresses{
				listen:  harness.FreeAddr(t),
				signets: [2]string{replica, replica}, api: strings.TrimPrefix(api.URL, "http://"),
			}
			start(t, addresses)
			harness.Eventually(t, time.Minute, name+" passes the token", func() bool {
				return statusWithToken(t, addresses.listen, largest) == http.StatusAccepted
			})
			if requests := api.takeRequests(); len(requests) != 1 || requests[0].Get("Authorization") != "Bearer "+largest {
				t.Errorf("the API received %d requests, want one with the complete token", len(requests))
			}
		})
	}
}

// verifyMLDSA verifies a token with go-jose, jwx 4 and crypto/mldsa, each of which reads the
// key from the JWKS.
func verifyMLDSA(t *testing.T, jwks []byte, token string, params mldsa.Parameters) {
	t.Helper()
	check := func(verifier string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", verifier, err)
		}
	}
	var set jose.JSONWebKeySet
	check("go-jose", json.Unmarshal(jwks, &set))
	signed, err := jose.ParseSignedCompact(token, []jose.SignatureAlgorithm{jose.SignatureAlgorithm(params.String())})
	check("go-jose", err)
	_, err = signed.Verify(keyOf(t, set, token))
	check("go-jose", err)

	jwx4 := exec.CommandContext(t.Context(), "go", "run", "-C", "testdata/jwx4", ".", string(jwks), token)
	jwx4.Env = testenv.ForBuild()
	output, err := jwx4.CombinedOutput()
	check("jwx 4: "+string(output), err)

	var raw struct{ Keys []struct{ KID, Pub string } }
	check("crypto/mldsa", json.Unmarshal(jwks, &raw))
	var pub []byte
	for _, key := range raw.Keys {
		if key.KID == harness.KID(t, token) {
			pub, err = base64.RawURLEncoding.DecodeString(key.Pub)
			check("crypto/mldsa", err)
		}
	}
	public, err := mldsa.NewPublicKey(params, pub)
	check("crypto/mldsa", err)
	header, payload, encoded := harness.SplitToken(t, token)
	signature, err := base64.RawURLEncoding.DecodeString(encoded)
	check("crypto/mldsa", err)
	check("crypto/mldsa", mldsa.Verify(public, []byte(header+"."+payload), signature, nil))
}
