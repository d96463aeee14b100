package httpapi_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"signet/clients"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
	"signet/testutil/pemtest"
)

var (
	exampleIssuerEntry = regexp.MustCompile(`name: ([\w-]+),?\s+issuer: "?([^"\s]+)`)
	exampleSecretHash  = regexp.MustCompile(`sha256:[\w.-]+`)
	exampleClientID    = regexp.MustCompile(`- id: ([\w-]+)`)
)

// loadExamples replaces the clients file with examples from the manual, each of which is a
// clients file or a list of entries. It gives new secrets to the entries that have one, and
// returns a fake of each issuer, by name.
func (s *federationServer) loadExamples(t *testing.T, examples ...string) map[string]*identityProvider {
	t.Helper()
	providers := map[string]*identityProvider{}
	issuers, entries := "issuers:\n", "clients:\n"
	for _, example := range examples {
		for _, m := range exampleIssuerEntry.FindAllStringSubmatch(example, -1) {
			p := newIdentityProvider(t, m[2])
			providers[m[1]] = p
			issuers += "  - {name: " + m[1] + `, issuer: "` + p.url + `", jwks: {url: "` + p.jwksServer.URL + "\"}}\n"
		}
		if _, list, found := strings.Cut(example, "clients:\n"); found {
			example = list
		}
		secret, hash := clients.NewSecret()
		s.secrets[exampleClientID.FindStringSubmatch(example)[1]] = secret
		entries += exampleSecretHash.ReplaceAllString(example, hash)
	}
	if len(providers) == 0 {
		issuers = ""
	}

	testutil.WriteFile(t, s.clientsPath, issuers+entries)
	if err := s.clients.Reload(); err != nil || len(s.clients.Errors()) > 0 {
		t.Fatal(err, s.clients.Errors())
	}
	return providers
}

// wantClaims checks that w has an access token with the given claims, among others.
func wantClaims(t *testing.T, w *httptest.ResponseRecorder, want map[string]any) {
	t.Helper()
	if w.Code != http.StatusOK {
		t.Fatalf("got status %d, want 200: %s", w.Code, w.Body)
	}
	got := tokenClaims(t, jsonBody(t, w)["access_token"])
	for name, value := range want {
		expect.Equal(t, "claim "+name, got[name], value)
	}
}

// withChanges returns a copy of claims with the changes applied. A nil value removes a claim.
func withChanges(claims, changes map[string]any) map[string]any {
	claims = maps.Clone(claims)
	maps.Copy(claims, changes)
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
	return claims
}

func gitHubClaims(changes map[string]any) map[string]any {
	return withChanges(map[string]any{
		"sub":                 "repo:acme/shop:environment:production",
		"repository":          "acme/shop",
		"repository_id":       "456789",
		"repository_owner_id": "123456",
		"environment":         "production",
		"ref":                 "refs/heads/main",
		"event_name":          "push",
	}, changes)
}

// A reader may paste both GitHub clients. The one that admits every job must then give no token
// for the deployment API, and must tell its own API the branch and the event.
func TestDocumentedOrganizationClient(t *testing.T) {
	t.Parallel()
	page := doctest.Read(t, "docs/integrate/workloads.md")
	s := newFederationServer(t)
	github := s.loadExamples(t, page.BlockWith(t, "- id: orders"), page.Code(t, "GitHub Actions", 0), page.BlockWith(t, "- id: ci"))["github"]
	origin := map[string]any{"repository_id": "456789", "ref": "refs/heads/main", "event_name": "pull_request_target"}
	form := "grant_type=client_credentials" + formAssertion(github.workloadToken(gitHubClaims(origin)))

	ownAPI := s.send(tokenFormRequest(form))
	deploymentAPI := s.send(tokenFormRequest(form + "&audience=https://deploy.example.com"))

	wantClaims(t, ownAPI, origin)
	s.wantError(deploymentAPI, http.StatusBadRequest, "invalid_target")
}

func TestDocumentedPrivateKeyClient(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	registered, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	registeredKey, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: registered}, nil)
	if err != nil {
		t.Fatal(err)
	}
	otherKey, _ := newSigningKey(t)
	testutil.WriteIn(t, filepath.Dir(s.clientsPath), "billing.pub.pem", pemtest.Public(t, registered.Public()))
	s.loadExamples(t, doctest.Read(t, "docs/integrate/getting-tokens.md").BlockWith(t, "- id: billing"))
	requestWith := func(key jose.Signer, audience string) *httptest.ResponseRecorder {
		workload := &identityProvider{t: t, url: "billing", signer: key}
		return s.postAssertion("jwt-bearer", workload.workloadToken(map[string]any{"sub": "billing", "aud": audience, "iat": time.Now().Unix()}), "")
	}

	wantClaims(t, requestWith(registeredKey, issuerURL), map[string]any{"sub": "billing"})
	s.wantError(requestWith(otherKey, issuerURL), http.StatusUnauthorized, "invalid_client")

	s.wantError(requestWith(registeredKey, tokenEndpoint), http.StatusUnauthorized, "invalid_client")
	lines := s.accessLog()
	if logged := fmt.Sprint(lines[len(lines)-1]["error"]); !strings.Contains(logged, "`keys: {file: PATH, audience: any}`") {
		t.Errorf("logged %q, want the setting that allows the token endpoint", logged)
	}
}

func TestDocumentedJWTProfileNeedsPermission(t *testing.T) {
	t.Parallel()
	permission := regexp.MustCompile("`(jwts: \\[(.+?)\\])`").FindStringSubmatch(doctest.Read(t, "docs/integrate/third-parties.md").Prose())
	if permission == nil {
		t.Fatal("the page does not show how to allow a profile")
	}
	s := newFederationServer(t)
	s.setClients(map[string]string{
		"release": "grants: [client_credentials], " + permission[1],
		"orders":  "grants: [client_credentials]",
	})

	allowed := s.sendEmpty("release", http.MethodPost, "/v1/jwts/"+permission[2])
	other := s.sendEmpty("orders", http.MethodPost, "/v1/jwts/"+permission[2])

	expect.Equal(t, "status", allowed.Code, http.StatusOK)
	s.wantError(other, http.StatusForbidden, "access_denied")
}
