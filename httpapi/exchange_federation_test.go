package httpapi_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/prometheus/client_golang/prometheus"

	"signet/clients"
	"signet/clients/assertion"
	"signet/httpapi"
	"signet/testutil"
	"signet/testutil/expect"
)

// These tests use real tokens from two identity providers, okta and partner. They exercise
// everything from the HTTP request to Redis. Only Vault is faked.

type identityProvider struct {
	t          *testing.T
	url        string // the iss claim
	signer     jose.Signer
	jwksServer *httptest.Server
	jwks       atomic.Pointer[string]
	down       atomic.Bool
}

func newIdentityProvider(t *testing.T, iss string) *identityProvider {
	t.Helper()
	p := &identityProvider{t: t, url: iss}
	p.rotateKey()
	p.jwksServer = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if p.down.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		_, _ = io.WriteString(w, *p.jwks.Load())
	}))
	t.Cleanup(p.jwksServer.Close)
	return p
}

// rotateKey publishes a new key and signs subsequent tokens with it.
func (p *identityProvider) rotateKey() {
	key, set := newSigningKey(p.t)
	p.signer = key
	p.jwks.Store(&set)
}

func newSigningKey(t testing.TB) (key jose.Signer, set string) {
	t.Helper()
	return newTypedSigningKey(t, "")
}

// newTypedSigningKey returns a key that sets the typ header, unless typ is empty.
func newTypedSigningKey(t testing.TB, typ jose.ContentType) (key jose.Signer, set string) {
	t.Helper()
	options := &jose.SignerOptions{}
	if typ != "" {
		options = options.WithType(typ)
	}
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	kid := rand.Text()
	key, err = jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: private, KeyID: kid}}, options)
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: private.Public(), KeyID: kid, Algorithm: "ES256"}}})
	if err != nil {
		t.Fatal(err)
	}
	return key, string(text)
}

func (p *identityProvider) sign(claims map[string]any) string {
	p.t.Helper()
	token, err := jwt.Signed(p.signer).Claims(claims).Serialize()
	if err != nil {
		p.t.Fatal(err)
	}
	return token
}

func (p *identityProvider) idToken(user string, age time.Duration, overrides map[string]any) string {
	p.t.Helper()
	issuedAt := time.Now().Add(-age)
	claims := map[string]any{
		"iss": p.url, "sub": user, "aud": "portal", "iat": issuedAt.Unix(), "exp": issuedAt.Add(8 * time.Hour).Unix(), "sid": rand.Text(), "groups": []string{"admin"},
	}
	maps.Copy(claims, overrides)
	return p.sign(claims)
}

// logoutToken returns a token that ends all of alice's logins and has the given age.
func (p *identityProvider) logoutToken(age time.Duration) string {
	p.t.Helper()
	issuedAt := time.Now().Add(-age)
	return p.sign(map[string]any{
		"iss": p.url, "sub": "alice", "aud": "portal", "iat": issuedAt.Unix(), "exp": issuedAt.Add(time.Hour).Unix(), "jti": rand.Text(),
		"events": map[string]any{"http://schemas.openid.net/event/backchannel-logout": struct{}{}},
	})
}

type federationServer struct {
	*testServer

	okta, partner *identityProvider
	clientsPath   string
	clients       *clients.Registry
}

func newFederationServer(t *testing.T) *federationServer {
	t.Helper()
	s := &federationServer{
		testServer: newTestServer(t), okta: newIdentityProvider(t, "https://acme.okta.com"), partner: newIdentityProvider(t, "https://login.partner.com"),
	}
	text := `issuers:
  - {name: okta, issuer: "` + s.okta.url + `", jwks: {url: "` + s.okta.jwksServer.URL + `"}}
  - {name: partner, issuer: "` + s.partner.url + `", jwks: {url: "` + s.partner.jwksServer.URL + `"}}
clients:
`

	for id, settings := range map[string]string{
		"portal": "grants: [token_exchange, refresh_token], users: [{issuer: okta, audience: portal}], claims: [groups]",
		"both":   "grants: [token_exchange, refresh_token], users: [{issuer: okta, audience: portal}, {issuer: partner, audience: portal}]",
		"mail":   `grants: [token_exchange], users: [{issuer: partner, audience: portal, subject: "{email}"}]`,
		"orders": "grants: [client_credentials], assertions: [{issuer: okta, subject: id-of-orders}]",
		"bank":   "grants: [token_exchange, refresh_token, issue], users: [{issuer: okta, audience: portal}], claims: [acr, amr]",
		"admin":  "sessions: all",
		"agent":  "grants: [token_exchange], users: [{issuer: okta, audience: portal}, {issuer: partner, audience: portal}], scopes: [read, write], dpop: true",
		"worker": `grants: [client_credentials], scopes: ['rabbitmq.read:\*/\*']`,
		"mixed":  `grants: [client_credentials], scopes: ['rabbitmq.read:\*/\*', 'orders:*']`,
	} {
		secret, hash := clients.NewSecret()
		s.secrets[id] = secret
		text += "  - {id: " + id + `, secrets: ["` + hash + `"], audiences: [` + api + "], " + settings + "}\n"
	}

	s.clientsPath = testutil.TempFile(t, "clients.yaml", text)
	logger := slog.New(slog.DiscardHandler)
	var err error
	s.clients, err = clients.Open(clients.Config{Path: s.clientsPath, Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	s.config.Clients = s.clients
	s.registry = prometheus.NewRegistry()
	s.config.Service = s.newIssuer(s.clients, logger)
	s.config.Assertions = assertion.New(assertion.Config{
		Clients: s.clients, Audiences: []string{issuerURL, issuerURL + "/oauth2/token"}, ClockSkew: 5 * time.Second, Logger: logger,
		UseOnce: func(context.Context, string, time.Duration) (bool, func(), error) { return true, func() {}, nil },
	})
	s.config.Registerer, s.config.Gatherer = s.registry, s.registry
	s.Server = httpapi.New(s.config)
	s.public = s.Public()
	return s
}

func (s *federationServer) exchange(client, token string, startSession bool) *httptest.ResponseRecorder {
	s.t.Helper()
	form := []string{"grant_type", exchangeGrant, "subject_token", token, "subject_token_type", typePrefix + "id_token"}
	if startSession {
		form = append(form, "requested_token_type", typePrefix+"refresh_token")
	}
	return s.post(client, "/oauth2/token", form...)
}

func (s *federationServer) logIn(client, token string) (refreshToken string, claims map[string]any) {
	s.t.Helper()
	return s.parseTokens(s.exchange(client, token, true))
}

func (s *federationServer) refresh(client, refreshToken string) *httptest.ResponseRecorder {
	s.t.Helper()
	return s.post(client, "/oauth2/token", "grant_type", "refresh_token", "refresh_token", refreshToken)
}

func (s *federationServer) parseTokens(w *httptest.ResponseRecorder) (refreshToken string, claims map[string]any) {
	s.t.Helper()
	resp := jsonBody(s.t, w)
	access, _ := resp["access_token"].(string)
	refreshToken, _ = resp["refresh_token"].(string)
	if w.Code != http.StatusOK || refreshToken == "" {
		s.t.Fatalf("unexpected status %d: %v", w.Code, resp)
	}
	token, err := jwt.ParseSigned(access, []jose.SignatureAlgorithm{jose.ES256})
	if err != nil {
		s.t.Fatal(err)
	}
	if err := token.UnsafeClaimsWithoutVerification(&claims); err != nil {
		s.t.Fatal(err)
	}
	return refreshToken, claims
}

func (s *federationServer) logout(token string) *httptest.ResponseRecorder {
	s.t.Helper()
	return s.send(request(http.MethodPost, "/oauth2/logout", encodeForm("logout_token", token)))
}

// startRetries runs RetryLogouts until the test ends or stop is called.
func (s *federationServer) startRetries() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = s.RetryLogouts(ctx) })
	s.t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

func (s *federationServer) wantErrorText(w *httptest.ResponseRecorder, status int, code, text string) {
	s.t.Helper()
	s.wantError(w, status, code)
	if !strings.Contains(w.Body.String(), text) {
		s.t.Errorf("got %s, want it to contain %q", w.Body, text)
	}
}

func TestFederationScenarios(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]func(*federationServer){
		"replayed ID token": func(s *federationServer) {
			s.wantErrorText(s.exchange("portal", s.okta.idToken("alice", 20*time.Minute, nil), true), 400, "invalid_request", "the user must log in again")
			fresh := s.okta.idToken("alice", time.Minute, nil)
			s.logIn("portal", fresh)
			s.wantErrorText(s.exchange("portal", fresh, true), 400, "invalid_request", "has already been used")
			s.wantErrorText(s.exchange("both", fresh, true), 400, "invalid_request", "has already been used")
		},
		"same sub at two issuers": func(s *federationServer) {
			oktaSession, first := s.logIn("both", s.okta.idToken("alice", time.Minute, nil))
			partnerSession, second := s.logIn("both", s.partner.idToken("alice", time.Minute, nil))
			if first["sub"] != "okta:alice" || second["sub"] != "partner:alice" {
				s.t.Errorf("got subjects %v and %v, want okta:alice and partner:alice", first["sub"], second["sub"])
			}
			if w := s.logout(s.partner.logoutToken(0)); w.Code != http.StatusOK {
				s.t.Fatalf("unexpected status %d: %s", w.Code, w.Body)
			}
			s.wantError(s.refresh("both", partnerSession), 400, "invalid_grant")
			s.parseTokens(s.refresh("both", oktaSession))
		},
		"compromised issuer is removed": func(s *federationServer) {
			session, _ := s.logIn("portal", s.okta.idToken("alice", 0, nil))
			text := string(testutil.ReadFile(s.t, s.clientsPath))
			testutil.WriteFile(s.t, s.clientsPath, strings.Replace(text, "  - {name: okta,", "  - {name: former,", 1))
			if err := s.clients.Reload(); err == nil {
				s.t.Error("Reload succeeded although clients refer to a removed issuer")
			}
			s.wantError(s.refresh("portal", session), 503, "temporarily_unavailable")
			s.wantErrorText(s.exchange("portal", s.okta.idToken("mallory", 0, nil), false), 400, "invalid_request", "may not exchange tokens from issuer")
		},
		"revoked administrator": func(s *federationServer) {
			session, loginClaims := s.logIn("portal", s.okta.idToken("carol", time.Minute, nil))
			session, refreshClaims := s.parseTokens(s.refresh("portal", session))
			if loginClaims["groups"] != nil || refreshClaims["groups"] != nil {
				s.t.Errorf("session tokens have groups %v and %v, want none", loginClaims["groups"], refreshClaims["groups"])
			}

			old := s.okta.idToken("carol", time.Hour, nil)
			if w := s.send(s.as("admin", request(http.MethodDelete, "/v1/sessions?subject="+url.QueryEscape("okta:carol"), ""))); w.Code != http.StatusOK {
				s.t.Fatalf("unexpected status %d: %s", w.Code, w.Body)
			}
			s.wantError(s.refresh("portal", session), 400, "invalid_grant")
			s.wantErrorText(s.exchange("portal", old, false), 400, "invalid_request", "a revocation in Signet")
		},
		"token for another application": func(s *federationServer) {
			s.wantErrorText(s.exchange("portal", s.okta.idToken("alice", 0, map[string]any{"aud": "wiki"}), false), 400, "invalid_request", "aud must be portal, got")
		},
		"service token presented as a user token": func(s *federationServer) {
			s.wantErrorText(s.exchange("portal", s.okta.idToken("id-of-orders", 0, nil), false), 400, "invalid_request", "a service token")
			s.wantErrorText(s.exchange("portal", s.okta.idToken("0oa9", 0, map[string]any{"cid": "0oa9"}), false), 400, "invalid_request", "a service token")
		},
		"subject equals a client ID": func(s *federationServer) {
			s.wantErrorText(s.exchange("mail", s.partner.idToken("1", 0, map[string]any{"email": "orders", "email_verified": true}), false), 400, "invalid_request", "must not be a client ID")
		},
		"unverified email": func(s *federationServer) {
			claims := map[string]any{"email": "ceo@example.com", "email_verified": false}
			s.wantErrorText(s.exchange("mail", s.partner.idToken("1", 0, claims), false), 400, "invalid_request", "email_verified: true")
		},
		"logout forged by another issuer": func(s *federationServer) {
			session, _ := s.logIn("both", s.okta.idToken("alice", time.Minute, nil))
			s.partner.url = s.okta.url
			// The response is a 503 because the unknown signing key could be a new okta key
			// that Signet has not fetched yet.
			s.wantError(s.logout(s.partner.logoutToken(0)), 503, "temporarily_unavailable")
			s.parseTokens(s.refresh("both", session))
		},
		"logout with a sid after a login without one": func(s *federationServer) {
			session, _ := s.logIn("portal", s.okta.idToken("alice", time.Minute, map[string]any{"aud": []string{"portal", "account"}, "sid": nil}))
			w := s.logout(s.okta.sign(map[string]any{
				"iss": s.okta.url, "sub": "alice", "sid": "5e1", "aud": "wiki", "iat": time.Now().Unix(), "exp": time.Now().Add(time.Minute).Unix(),
				"events": map[string]any{"http://schemas.openid.net/event/backchannel-logout": struct{}{}},
			}))

			if w.Code != http.StatusOK {
				s.t.Fatalf("unexpected status %d: %s", w.Code, w.Body)
			}
			s.wantError(s.refresh("portal", session), 400, "invalid_grant")

			laptopToken := s.okta.idToken("alice", 2*time.Minute, map[string]any{"sid": nil})
			if w := s.exchange("portal", laptopToken, false); w.Code != http.StatusOK {
				s.t.Errorf("the logout also revoked an ID token from the user's other device: %s", w.Body)
			}
			s.logIn("portal", laptopToken)
		},
		"replayed logout": func(s *federationServer) {
			first, _ := s.logIn("portal", s.okta.idToken("alice", 2*time.Minute, nil))
			logoutToken := s.okta.logoutToken(time.Minute)
			s.logout(logoutToken)
			s.wantError(s.refresh("portal", first), 400, "invalid_grant")
			second, _ := s.logIn("portal", s.okta.idToken("alice", 0, nil))
			s.logout(logoutToken)
			s.parseTokens(s.refresh("portal", second))
		},
		"issuer down": func(s *federationServer) {
			session, _ := s.logIn("portal", s.okta.idToken("alice", 0, nil))
			s.okta.down.Store(true)
			session, _ = s.parseTokens(s.refresh("portal", session))
			s.logIn("portal", s.okta.idToken("bob", 0, nil)) // signed with a cached key
			s.okta.signer, _ = newSigningKey(s.t)
			s.wantErrorText(s.exchange("portal", s.okta.idToken("carol", 0, nil), true), 503, "temporarily_unavailable", "retry the request")
			s.parseTokens(s.refresh("portal", session))
		},
		"step-up authentication": func(s *federationServer) {
			session, _ := s.logIn("bank", s.okta.idToken("alice", 0, nil))
			_, claims := s.parseTokens(s.send(s.tokensRequest("bank", `{"refresh_token": "`+session+`", "claims": {"acr": "phr", "amr": ["hwk"]}}`)))
			expect.Equal(s.t, "sub", claims["sub"], "okta:alice")
			expect.Equal(s.t, "acr", claims["acr"], "phr")
			expect.Equal[any](s.t, "amr", claims["amr"], []any{"hwk"})
			s.wantError(s.send(s.tokensRequest("bank", `{"subject": "okta:bob"}`)), 403, "access_denied")
		},
		"Redis down": func(s *federationServer) {
			token := s.okta.idToken("bob", 0, nil)
			s.redis.SetError("LOADING")
			s.wantError(s.exchange("portal", token, false), 503, "temporarily_unavailable")
			s.wantError(s.exchange("portal", token, true), 503, "temporarily_unavailable")
			s.wantError(s.logout(s.okta.logoutToken(0)), 503, "temporarily_unavailable")

			s.redis.SetError("")
			s.logIn("portal", token) // the failed attempts did not consume the token
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(newFederationServer(t))
		})
	}
}
