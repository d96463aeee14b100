package assertion_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"signet/clients"
	"signet/clients/assertion"
	"signet/testutil"
)

const (
	signetURL     = "https://tokens.example.com"
	tokenEndpoint = signetURL + "/oauth2/token"
	clusterURL    = "https://kubernetes.default.svc.cluster.local"
	githubURL     = "https://token.actions.githubusercontent.com"
	testSkew      = 5 * time.Second
)

// Kubernetes service accounts. In clientsFile, ordersAccount matches one client and twinAccount
// matches two.
const (
	ordersAccount = "system:serviceaccount:shop:orders"
	twinAccount   = "system:serviceaccount:shop:twin"
)

// A keyPair signs JWTs as a client or issuer.
type keyPair struct {
	kid       string // optional
	algorithm jose.SignatureAlgorithm
	private   crypto.Signer
}

func newKeyPair(t testing.TB, kid string) keyPair {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return keyPair{kid: kid, algorithm: jose.ES256, private: key}
}

func (p keyPair) jwk() jose.JSONWebKey {
	return jose.JSONWebKey{Key: p.private.Public(), KeyID: p.kid}
}

// sign returns a JWT without a typ header.
func (p keyPair) sign(t testing.TB, c claims) string {
	t.Helper()
	return p.signWithType(t, "", c)
}

func (p keyPair) signWithType(t testing.TB, typ string, c claims) string {
	t.Helper()
	options := &jose.SignerOptions{}
	if typ != "" {
		options = options.WithType(jose.ContentType(typ))
	}
	return signWith(t, jose.SigningKey{Algorithm: p.algorithm, Key: jose.JSONWebKey{Key: p.private, KeyID: p.kid}}, options, c)
}

func signWith(t testing.TB, key jose.SigningKey, options *jose.SignerOptions, c claims) string {
	t.Helper()
	signer, err := jose.NewSigner(key, options)
	if err != nil {
		t.Fatal(err)
	}
	payload, err := json.Marshal(c)
	if err != nil {
		t.Fatal(err)
	}
	object, err := signer.Sign(payload)
	if err != nil {
		t.Fatal(err)
	}
	compact, err := object.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return compact
}

// jwkSet returns the public keys as a JWKS.
func jwkSet(t testing.TB, pairs ...keyPair) string {
	t.Helper()
	set := jose.JSONWebKeySet{}
	for _, p := range pairs {
		set.Keys = append(set.Keys, p.jwk())
	}
	text, err := json.Marshal(set)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

type claims map[string]any

// with returns a copy of c with changes applied. A nil value removes the claim.
func (c claims) with(changes claims) claims {
	changed := maps.Clone(c)
	maps.Copy(changed, changes)
	maps.DeleteFunc(changed, func(_ string, value any) bool { return value == nil })
	return changed
}

// serviceAccountClaims returns the claims of a Kubernetes service account token.
func serviceAccountClaims(now time.Time) claims {
	return claims{
		"iss": clusterURL, "sub": ordersAccount, "aud": []string{signetURL}, "jti": "3a1b8a5e",
		"exp": now.Add(time.Hour).Unix(), "iat": now.Unix(), "nbf": now.Unix(),
		"kubernetes.io": claims{"namespace": "shop", "pod": claims{"name": "orders-0"}, "serviceaccount": claims{"name": "orders"}},
	}
}

// privateKeyJWTClaims returns the claims of a private_key_jwt from the client "billing".
func privateKeyJWTClaims(now time.Time, jti string) claims {
	return claims{"iss": "billing", "sub": "billing", "aud": signetURL, "exp": now.Add(time.Minute).Unix(), "iat": now.Unix(), "jti": jti}
}

// usedIDs is an in-memory fake of the Redis replay cache.
type usedIDs struct {
	mu   sync.Mutex
	used map[string]bool
}

// useOnce implements assertion.Config.UseOnce.
func (u *usedIDs) useOnce(_ context.Context, id string, _ time.Duration) (first bool, release func(), err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.used[id] {
		return false, nil, nil
	}
	u.used[id] = true
	return true, func() { u.release(id) }, nil
}

func (u *usedIDs) release(id string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.used, id)
}

// newVerifier returns a Verifier for clientsYAML. If edit is not nil, it is called to
// modify the Config first.
func newVerifier(t testing.TB, clientsYAML string, edit func(*assertion.Config)) *assertion.Verifier {
	t.Helper()
	v, _ := newReloadableVerifier(t, clientsYAML, edit)
	return v
}

// newReloadableVerifier is like newVerifier, but also returns a function that replaces and
// reloads the clients file.
func newReloadableVerifier(t testing.TB, clientsYAML string, edit func(*assertion.Config)) (v *assertion.Verifier, reload func(clientsYAML string)) {
	t.Helper()
	path := testutil.TempFile(t, "clients.yaml", clientsYAML)
	registry, err := clients.Open(clients.Config{Path: path, Issuer: signetURL, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ids := &usedIDs{used: map[string]bool{}}
	cfg := assertion.Config{
		Clients: registry, Audiences: []string{signetURL, tokenEndpoint},
		UseOnce: ids.useOnce, ClockSkew: testSkew, Logger: slog.New(slog.DiscardHandler),
	}
	if edit != nil {
		edit(&cfg)
	}
	return assertion.New(cfg), func(clientsYAML string) {
		testutil.WriteFile(t, path, clientsYAML)
		if err := registry.Reload(); err != nil {
			t.Fatal(err)
		}
	}
}

// clientsFile returns a clients file with these clients:
//
//   - orders, twin-a and twin-b use Kubernetes service accounts; the twins share one.
//   - deploy uses a GitHub Actions token with two required claims.
//   - billing uses private_key_jwt with billingKeys.
//   - plain has no credentials.
//
// Kubernetes and GitHub both sign with workloadKeys.
func clientsFile(workloadKeys, billingKeys string) string {
	return fmt.Sprintf(`
issuers:
  - {name: prod, issuer: "%s", jwks: %s}
  - {name: github, issuer: "%s", jwks: %s}
clients:
  - id: orders
    assertions: [{issuer: prod, subject: "%s"}]
  - id: deploy
    assertions: [{issuer: github, claims: {repository: acme/shop, environment: production}}]
  - {id: twin-a, assertions: [{issuer: prod, subject: "%s"}]}
  - {id: twin-b, assertions: [{issuer: prod, subject: "%s"}]}
  - {id: billing, keys: %s}
  - {id: plain}
`, clusterURL, workloadKeys, githubURL, workloadKeys, ordersAccount, twinAccount, twinAccount, billingKeys)
}

// wantRejected checks that err is a ValidationError whose Reason contains the given text.
func wantRejected(t *testing.T, err error, reason string) {
	t.Helper()
	validationErr, ok := errors.AsType[*assertion.ValidationError](err)
	if !ok || !strings.Contains(validationErr.Reason, reason) {
		t.Errorf("got %v, want a ValidationError containing %q", err, reason)
	}
}
