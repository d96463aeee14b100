package main

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"signet/integration/tools/bench/loadgen"
)

// A platform signs JWTs for two clients that authenticate without a secret. One is a
// workload that reuses a single token. The other uses private_key_jwt and needs a new
// assertion for each request.
type platform struct {
	key        ed25519.PrivateKey
	assertions atomic.Int64 // counter that supplies each assertion's jti
}

const (
	workloadIssuer  = "https://platform.example.com"
	workloadSubject = "system:serviceaccount:shop:bench"
)

func newPlatform() *platform {
	_, key, _ := ed25519.GenerateKey(nil) // never fails
	return &platform{key: key}
}

// registerClients adds both clients to the devstack's clients.yaml and waits for Signet to
// reload the file.
func (p *platform) registerClients(ctx context.Context, s *stack) error {
	path := filepath.Join(s.dir, "clients.yaml")
	old, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	publicKey := base64.RawURLEncoding.EncodeToString(p.key[ed25519.SeedSize:]) // stored in the second half of the private key
	jwks := `{keys: [{kty: OKP, crv: Ed25519, kid: bench, alg: EdDSA, x: "` + publicKey + `"}]}`
	const policy = `grants: [client_credentials], audiences: ["https://api.example.com"], scopes: [profile]}` + "\n"
	text := string(old) +
		"  - {id: workload, assertions: [{issuer: platform, subject: \"" + workloadSubject + "\"}], " + policy +
		"  - {id: keyed, keys: " + jwks + ", " + policy +
		"issuers: [{name: platform, issuer: \"" + workloadIssuer + "\", jwks: " + jwks + "}]\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		return err
	}
	if err := awaitOK(ctx, s.host("SIGNET_URL"), s.assertionRequest(p.workloadToken(s))); err != nil {
		return fmt.Errorf("waiting for Signet to load the assertion clients: %w", err)
	}
	return nil
}

// workloadToken returns a token with the claims of a Kubernetes service account token.
func (p *platform) workloadToken(s *stack) string {
	now := time.Now().Unix()
	return p.sign(fmt.Sprintf(`{"aud":[%q],"exp":%d,"iat":%d,"iss":%q,"jti":"ea28ed49-2e11-4280-9ec5-bc3d1d84661a","kubernetes.io":{"namespace":"shop","node":{"name":"n1","uid":"58456cb0-dd00-45ed-b797-5578fdceaced"},"pod":{"name":"bench-69cbfb9798-jv9gn","uid":"778a530c-b3f4-47c0-9cd5-ab018fb64f33"},"serviceaccount":{"name":"bench","uid":"a087d5a0-e1dd-43ec-93ac-f13d89cd13af"},"warnafter":%d},"nbf":%d,"sub":%q}`,
		s.env["SIGNET_URL"], now+7200, now, workloadIssuer, now+3600, now, workloadSubject))
}

// newAssertion returns a single-use private_key_jwt assertion.
func (p *platform) newAssertion(s *stack) string {
	now := time.Now().Unix()
	return p.sign(fmt.Sprintf(`{"iss":"keyed","sub":"keyed","aud":%q,"exp":%d,"iat":%d,"jti":"%032d"}`, s.env["SIGNET_URL"], now+60, now, p.assertions.Add(1)))
}

var assertionHeader = base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"EdDSA","kid":"bench"}`))

func (p *platform) sign(claims string) string {
	input := assertionHeader + "." + base64.RawURLEncoding.EncodeToString([]byte(claims))
	return input + "." + base64.RawURLEncoding.EncodeToString(ed25519.Sign(p.key, []byte(input)))
}

// assertionRequest returns a token request that authenticates with a client assertion.
func (s *stack) assertionRequest(assertion string) []byte {
	form := url.Values{
		"grant_type": {"client_credentials"}, "client_assertion": {assertion},
		"client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"},
	}
	return rawRequest("POST /oauth2/token", s.host("SIGNET_URL"), "Content-Type: application/x-www-form-urlencoded", form.Encode())
}

// privateKeySeries returns a series that sends a new assertion with each request.
func (p *platform) privateKeySeries(s *stack) series {
	newCaller := func() loadgen.Caller {
		return func(resp []byte) ([]byte, error) {
			if resp != nil && !strings.Contains(string(resp), accessTokenMarker) {
				return nil, fmt.Errorf("%w: no token: %.300s", errBadResponse, resp)
			}
			return s.assertionRequest(p.newAssertion(s)), nil
		}
	}
	return series{addr: s.host("SIGNET_URL"), perResponse: 1, newCaller: newCaller}
}
