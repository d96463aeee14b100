package httpapi_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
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

func podClaims(namespace, account string) map[string]any {
	return map[string]any{
		"sub":           "system:serviceaccount:" + namespace + ":" + account,
		"kubernetes.io": map[string]any{"namespace": namespace, "serviceaccount": map[string]any{"name": account}},
	}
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

// TestDocumentedWorkloads gives each client in docs/getting-tokens.md the JWT of the workload
// that the page describes, and the JWTs that differ least from it.
func TestDocumentedWorkloads(t *testing.T) {
	t.Parallel()
	page := doctest.Read(t, "docs/getting-tokens.md")
	clusterAndGitHub := []string{
		page.BlockWith(t, "- id: orders"),
		page.Code(t, "GitHub Actions", 0),
		page.BlockWith(t, "- id: release"),
		page.BlockWith(t, "- id: ci"),
	}
	type claims = map[string]any
	const tag = "refs/tags/v1.4.0"

	for _, c := range []struct {
		client, issuer string
		examples       []string
		admitted       claims
		rejected       map[string]claims // changes to the admitted claims
	}{
		{
			client:   "orders",
			issuer:   "prod-cluster",
			examples: clusterAndGitHub,
			admitted: podClaims("shop", "orders"),
			rejected: map[string]claims{
				"another service account": podClaims("shop", "web"),
				"another namespace":       podClaims("shop-test", "orders"),
				"a JWT for the cluster":   {"aud": "https://kubernetes.default.svc"},
			},
		},
		{
			client:   "previews",
			issuer:   "prod-cluster",
			examples: clusterAndGitHub,
			admitted: podClaims("preview-42", "web"),
			rejected: map[string]claims{
				"another service account": podClaims("preview-42", "web-admin"),
				"a similar namespace":     podClaims("previews", "web"),
				"a longer namespace":      podClaims("my-preview-42", "web"),
			},
		},
		{
			client:   "shop-pods",
			issuer:   "prod-cluster",
			examples: clusterAndGitHub,
			admitted: podClaims("shop", "web"),
			rejected: map[string]claims{"another namespace": podClaims("shop-test", "web")},
		},
		{
			client:   "deploy",
			issuer:   "github",
			examples: clusterAndGitHub,
			admitted: gitHubClaims(nil),
			rejected: map[string]claims{
				"another branch":      {"ref": "refs/heads/experiment"},
				"a tag named main":    {"ref": "refs/tags/main"},
				"pull_request_target": {"event_name": "pull_request_target"},
				"issue_comment":       {"event_name": "issue_comment"},
				"workflow_run":        {"event_name": "workflow_run"},
				"no environment":      {"environment": nil},
				"a reused name":       {"repository_id": "999"},
			},
		},
		{
			client:   "release",
			issuer:   "github",
			examples: clusterAndGitHub,
			admitted: gitHubClaims(claims{"ref": tag}),
			rejected: map[string]claims{
				"another tag":        {"ref": "refs/tags/nightly"},
				"a nested tag":       {"ref": "refs/tags/v1/test"},
				"a branch":           {"ref": "refs/heads/v1.4.0"},
				"a manual run":       {"event_name": "workflow_dispatch"},
				"another repository": {"repository_id": "999"},
			},
		},
		{
			client:   "ci",
			issuer:   "github",
			examples: clusterAndGitHub,
			admitted: gitHubClaims(claims{"ref": "refs/heads/experiment", "event_name": "pull_request_target"}),
			rejected: map[string]claims{"another organization": {"repository_owner_id": "999"}},
		},
		{
			client:   "deploy",
			issuer:   "gitlab",
			examples: []string{page.Code(t, "GitLab CI/CD", 0)},
			admitted: claims{"project_id": "42", "ref_protected": "true"},
			rejected: map[string]claims{
				"an unprotected branch": {"ref_protected": "false"},
				"a fork":                {"project_id": "43"},
			},
		},
	} {
		t.Run(c.issuer+"/"+c.client, func(t *testing.T) {
			t.Parallel()
			s := newFederationServer(t)
			platform := s.loadExamples(t, c.examples...)[c.issuer]

			w := s.postAssertion("jwt-bearer", platform.workloadToken(c.admitted), c.client)

			wantClaims(t, w, claims{"sub": c.client})
			for name, changes := range c.rejected {
				t.Run(name, func(t *testing.T) {
					token := platform.workloadToken(withChanges(c.admitted, changes))
					w := s.postAssertion("jwt-bearer", token, c.client)
					s.withT(t).wantError(w, http.StatusUnauthorized, "invalid_client")
				})
			}
		})
	}
}

// A reader may paste both GitHub clients. The one that admits every job must then give no token
// for the deployment API, and must tell its own API the branch and the event.
func TestDocumentedOrganizationClient(t *testing.T) {
	t.Parallel()
	page := doctest.Read(t, "docs/getting-tokens.md")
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
	s.loadExamples(t, doctest.Read(t, "docs/getting-tokens.md").BlockWith(t, "- id: billing"))
	requestWith := func(key jose.Signer) *httptest.ResponseRecorder {
		workload := &identityProvider{t: t, url: "billing", signer: key}
		return s.postAssertion("jwt-bearer", workload.workloadToken(map[string]any{"sub": "billing", "iat": time.Now().Unix()}), "")
	}

	wantClaims(t, requestWith(registeredKey), map[string]any{"sub": "billing"})
	s.wantError(requestWith(otherKey), http.StatusUnauthorized, "invalid_client")
}

func TestDocumentedJWTProfileNeedsPermission(t *testing.T) {
	t.Parallel()
	permission := regexp.MustCompile("`(jwts: \\[(.+?)\\])`").FindStringSubmatch(doctest.Read(t, "docs/recipes/github.md").Prose())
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
