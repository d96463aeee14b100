package interop

import (
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/golang-jwt/jwt/v5"

	"signet/integration/harness"
)

// Keycloak's paths, and the names that docs/integrate/migration.md uses.
const (
	realmPath      = "/realms/acme"
	certsPath      = "/protocol/openid-connect/certs"
	tokenPath      = "/protocol/openid-connect/token"
	introspectPath = "/protocol/openid-connect/token/introspect"
	revokePath     = "/protocol/openid-connect/revoke"

	formerKID        = "-access" // one in 64 of Keycloak's key IDs starts with a hyphen
	formerRefreshKID = "REFRESH_KID"
)

// stayingSecret is the secret of the clients that stay with the former issuer, and the key of
// its refresh tokens.
const stayingSecret = "staying"

// A formerIssuer is a fake of the issuer that Signet replaces. It has Keycloak's paths in any
// realm, and like Keycloak issues refresh tokens that are JWTs with a kid of their own.
type formerIssuer struct {
	*httptest.Server
	issuer   string
	key      *rsa.PrivateKey
	secrets  map[string]string // by client ID
	sessions sync.Map          // the user of each refresh token that is not revoked
}

func newFormerIssuer(t *testing.T, issuer string, clients ...harness.Client) *formerIssuer {
	t.Helper()
	f := &formerIssuer{issuer: issuer, secrets: map[string]string{"user-sync": stayingSecret, "nightly report": stayingSecret}}
	for _, c := range clients {
		f.secrets[c.ID] = c.Secret
	}
	var err error
	if f.key, err = rsa.GenerateKey(rand.Reader, 2048); err != nil {
		t.Fatal(err)
	}
	publicKey := jose.JSONWebKey{Key: f.key.Public(), KeyID: formerKID, Algorithm: "RS256", Use: "sig"}
	mux := http.NewServeMux()

	serve := func(method, path string, result func(r *http.Request) any) {
		mux.HandleFunc(method+" /realms/{realm}"+path, func(w http.ResponseWriter, r *http.Request) {
			body := result(r)
			if body == nil {
				w.WriteHeader(http.StatusBadRequest)
			}
			_ = json.NewEncoder(w).Encode(body)
		})
	}

	serve("GET", certsPath, func(*http.Request) any { return jose.JSONWebKeySet{Keys: []jose.JSONWebKey{publicKey}} })
	serve("GET", "/.well-known/openid-configuration", func(*http.Request) any {
		return map[string]any{
			"issuer": issuer, "jwks_uri": issuer + certsPath, "token_endpoint": issuer + tokenPath,
			"introspection_endpoint": issuer + introspectPath, "revocation_endpoint": issuer + revokePath,
			"id_token_signing_alg_values_supported": []string{"ES256", "RS256"}, // Keycloak also lists those that it does not use
		}
	})

	serve("POST", tokenPath, func(r *http.Request) any { return f.token(t, r) })
	serve("POST", introspectPath, func(r *http.Request) any {
		_, err := jwt.Parse(r.PostFormValue("token"), func(*jwt.Token) (any, error) { return f.key.Public(), nil })
		return map[string]bool{"active": err == nil}
	})
	serve("POST", revokePath, func(r *http.Request) any {
		f.sessions.Delete(r.PostFormValue("token"))
		return struct{}{}
	})
	f.Server = httptest.NewServer(mux)
	t.Cleanup(f.Close)
	return f
}

// sign signs with the issuer's RSA key, or with stayingSecret for any other method.
func (f *formerIssuer) sign(t *testing.T, method jwt.SigningMethod, kid string, claims jwt.MapClaims) string {
	t.Helper()
	var key any = []byte(stayingSecret)
	if method == jwt.SigningMethodRS256 {
		key = f.key
	}
	token := jwt.NewWithClaims(method, claims)
	token.Header["kid"] = kid
	signed, err := token.SignedString(key)
	if err != nil {
		t.Error(err)
	}
	return signed
}

// refreshToken starts a session.
func (f *formerIssuer) refreshToken(t *testing.T, user string) string {
	t.Helper()
	token := f.sign(t, jwt.SigningMethodHS512, formerRefreshKID, jwt.MapClaims{"sub": user, "jti": rand.Text()})
	f.sessions.Store(token, user)
	return token
}

// client returns the ID of the client that r authenticates as, or "".
func (f *formerIssuer) client(r *http.Request) string {
	claims := jwt.RegisteredClaims{}
	if _, err := jwt.ParseWithClaims(r.PostFormValue("client_assertion"), &claims, func(*jwt.Token) (any, error) {
		return []byte(f.secrets[claims.Subject]), nil
	}); err == nil {
		return claims.Subject
	}
	id, secret, _ := r.BasicAuth()
	id, _ = url.QueryUnescape(id)
	secret, _ = url.QueryUnescape(secret)
	id, secret = cmp.Or(id, r.PostFormValue("client_id")), cmp.Or(secret, r.PostFormValue("client_secret"))
	if secret == "" || secret != f.secrets[id] {
		return ""
	}
	return id
}

// token returns the token response, or nil to reject the request.
func (f *formerIssuer) token(t *testing.T, r *http.Request) any {
	t.Helper()
	var subject any = f.client(r)
	if subject == "" {
		return nil
	}
	refreshToken := r.PostFormValue("refresh_token")
	if r.PostFormValue("grant_type") == "refresh_token" {
		var ok bool
		if subject, ok = f.sessions.Load(refreshToken); !ok {
			return nil
		}
	}
	claims := jwt.MapClaims{"iss": f.issuer, "sub": subject, "aud": billingAudience, "exp": time.Now().Add(time.Hour).Unix()}
	return map[string]any{
		"access_token": f.sign(t, jwt.SigningMethodRS256, formerKID, claims), "token_type": "Bearer", "expires_in": 3600, "refresh_token": refreshToken,
	}
}
