package issuer_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/clients"
	"signet/issuer"
	"signet/refresh"
	"signet/signer"
)

// The policies of the clients, such as login and gateway, are in helpers_test.go. So are the constants,
// such as api and skew.

// TestIntrospectAccessTokens: an access token is active for the client that got it, and for the
// clients that are its audience. For every other client it is inactive.
func TestIntrospectAccessTokens(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	// The client login has the audiences api and billing, and gateway has billing. rival has neither.
	logins := h.openSession("login", issuer.IssueRequest{
		Subject: "user:alice", Scope: "profile", Audience: []string{api, billing},
		Claims: map[string]json.RawMessage{"tenant": json.RawMessage(`"acme"`)},
	}).AccessToken
	ordersForBilling := h.clientToken("orders", issuer.TokenRequest{})
	ordersForAPI := h.clientToken("orders", issuer.TokenRequest{Audience: []string{api}})

	found := h.introspect("login", logins)
	if found == nil || found.TokenType != "Bearer" {
		t.Fatalf("got %+v, want an active Bearer token", found)
	}
	if want := h.claims(logins); !reflect.DeepEqual(found.Claims, want) {
		t.Errorf("claims\n got %+v\nwant %+v", found.Claims, want)
	}

	withSignatureOf := func(token, other string) string {
		return token[:strings.LastIndex(token, ".")] + other[strings.LastIndex(other, "."):]
	}
	for name, test := range map[string]struct {
		client, token string
		wantActive    bool
	}{
		"login: its own token":                {"login", logins, true},
		"gateway: its own token":              {"gateway", h.clientToken("gateway", issuer.TokenRequest{}), true},
		"gateway: a token of login":           {"gateway", logins, true},
		"gateway: orders' token for billing":  {"gateway", ordersForBilling, true},
		"login: orders' token for api":        {"login", ordersForAPI, true},
		"gateway: orders' token for api":      {"gateway", ordersForAPI, false},
		"rival: a token of login":             {"rival", logins, false},
		"no text":                             {"login", "", false},
		"no JWT":                              {"login", "a.b.c", false},
		"not even UTF-8":                      {"login", "\x00\xff", false},
		"the last character missing":          {"login", logins[:len(logins)-1], false},
		"with the signature of another token": {"login", withSignatureOf(logins, ordersForAPI), false},
	} {
		t.Run(name, func(t *testing.T) {
			if got := h.isActive(test.client, test.token); got != test.wantActive {
				t.Errorf("active for %s: %t, want %t", test.client, got, test.wantActive)
			}
		})
	}
	_, err := h.Introspect(t.Context(), h.caller("orders"), ordersForBilling)
	h.wantCode(t, err, issuer.AccessDenied) // its policy does not allow introspection
}

// TestIntrospectEndedAccessTokens: a token becomes inactive when it expires, when its key is
// retired, and when its session is revoked.
func TestIntrospectEndedAccessTokens(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	token := h.clientToken("orders", issuer.TokenRequest{})
	wantActive := func(when string, want bool) {
		t.Helper()
		if got := h.isActive("gateway", token); got != want {
			t.Errorf("%s: active = %t, want %t", when, got, want)
		}
	}
	h.advance(defaultTTL - time.Second)
	wantActive("a second before its exp", true)
	h.advance(skew + 2*time.Second)
	wantActive("after its exp and the clock skew", false)

	token = h.clientToken("orders", issuer.TokenRequest{})
	wantActive("a new token", true)
	h.holder.Rotate("main")
	wantActive("after a rotation", true)
	h.holder.Retire("main", 1) // the version that signed the token
	wantActive("after its key was retired", false)

	login := h.login()
	if _, err := h.store.Revoke(t.Context(), h.claims(login.AccessToken).SessionID, refresh.Owner{}); err != nil {
		t.Fatal(err)
	}
	if h.isActive("login", login.AccessToken) {
		t.Error("the access token is active after its session was revoked")
	}
	if h.isActive("login", login.RefreshToken) {
		t.Error("the refresh token is active after its session was revoked")
	}
}

// TestIntrospectRefreshTokens: only the client that got a refresh token learns about its session.
// Introspection changes nothing in Redis. In particular, a used refresh token may be introspected,
// while presenting it for a refresh could end the session as a reuse.
func TestIntrospectRefreshTokens(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	first := h.login()
	began := h.clock()
	h.advance(time.Minute)
	second := h.mustRefresh(first.RefreshToken)
	want := signer.Claims{
		Subject: "user:alice", ClientID: "login", Scope: "profile mail orders:read", Audience: []string{api, billing},
		SessionID: h.claims(second.AccessToken).SessionID, AuthTime: began.Truncate(time.Second),
		IssuedAt: began.Truncate(time.Second), Expiry: h.clock().Add(idle).Truncate(time.Second),
	}
	for name, test := range map[string]struct {
		client, token string
		wantActive    bool
	}{
		"its own":                           {"login", second.RefreshToken, true},
		"its own, used within the grace":    {"login", first.RefreshToken, true},
		"of another client":                 {"rival", second.RefreshToken, false},
		"of another client, for its API":    {"gateway", second.RefreshToken, false},
		"by a client without introspection": {"orders", second.RefreshToken, false},
		"the last character changed":        {"login", second.RefreshToken[:refresh.TokenLength-1] + "!", false},
		"only the prefix":                   {"login", "sgr_", false},
	} {
		t.Run(name, func(t *testing.T) {
			before := h.redisDump()
			found := h.introspect(test.client, test.token)
			if after := h.redisDump(); after != before {
				t.Errorf("the introspection has changed something in Redis:\n%s", after)
			}
			if isActive := found != nil; isActive != test.wantActive {
				t.Fatalf("got %+v, want active = %t", found, test.wantActive)
			}
			if !test.wantActive {
				return
			}
			if found.TokenType != "" || !reflect.DeepEqual(found.Claims, want) {
				t.Errorf("type %q, claims\n got %+v\nwant %+v", found.TokenType, found.Claims, want)
			}
		})
	}

	third := h.mustRefresh(second.RefreshToken)
	if h.isActive("login", first.RefreshToken) {
		t.Error("the first token is active after two refreshes")
	}
	h.mustRefresh(third.RefreshToken)
	h.advance(idle)
	if h.isActive("login", third.RefreshToken) {
		t.Error("a token is active after its session has ended")
	}
}

// TestIntrospectDuringAnOutage: while Redis, the secrets of refresh tokens or the public keys
// cannot be read, nobody knows whether a token is active. So the answer is Unavailable.
func TestIntrospectDuringAnOutage(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	login := h.login()
	withoutSession := h.clientToken("orders", issuer.TokenRequest{Audience: []string{api}})
	wantUnavailable := func(tokens ...string) {
		t.Helper()
		for _, token := range tokens {
			found, err := h.Introspect(t.Context(), h.caller("login"), token)
			h.wantCode(t, err, issuer.Unavailable)
			if found != nil {
				t.Errorf("got %+v with the error", found)
			}
		}
	}

	h.redis.SetError("LOADING Redis is loading the dataset in memory")
	wantUnavailable(login.AccessToken, login.RefreshToken, withoutSession)
	if h.isActive("login", "a.b.c") { // this is no JWT, and inactive whatever Redis has
		t.Error("a text that is no JWT is active")
	}
	h.redis.SetError("")

	h.macKeys.Down(true)
	wantUnavailable(login.AccessToken, login.RefreshToken) // the record of the session has a MAC, too
	h.macKeys.Down(false)

	h.ready = false // the public keys have not been read
	wantUnavailable(withoutSession)
	h.ready = true

	h.redis.Close()
	wantUnavailable(login.AccessToken, login.RefreshToken, withoutSession)
}

// TestIntrospectHS256: only Vault can check an HS256 token. So during an outage of Vault, the
// introspection and the revocation of such a token return Unavailable. Tokens of other algorithms
// are checked without Vault.
func TestIntrospectHS256(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	token := h.clientToken("mac", issuer.TokenRequest{})
	otherToken := h.clientToken("orders", issuer.TokenRequest{Audience: []string{api}})
	if !h.isActive("login", token) {
		t.Fatal("the token is inactive while Vault works")
	}
	h.holder.FailBackend(fmt.Errorf("%w: %w", signer.ErrUnavailable, errBroken))
	_, err := h.Introspect(t.Context(), h.caller("login"), token)
	h.wantCode(t, err, issuer.Unavailable)
	h.wantCode(t, h.Revoke(t.Context(), h.caller("mac"), token), issuer.Unavailable)
	if !h.isActive("login", otherToken) {
		t.Error("an ES256 token is inactive while Vault is down")
	}
}

// TestRevokeAccessTokens: a revoked access token is inactive until no replica accepts it any
// more. Other tokens of its client and of its session stay active.
func TestRevokeAccessTokens(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	token := h.clientToken("orders", issuer.TokenRequest{})
	otherToken := h.clientToken("orders", issuer.TokenRequest{})
	for range 2 { // a client may repeat its request
		if err := h.Revoke(t.Context(), h.caller("orders"), token); err != nil {
			t.Fatal(err)
		}
	}
	if h.isActive("gateway", token) {
		t.Error("the revoked token is active")
	}
	if !h.isActive("gateway", otherToken) {
		t.Error("another token of the client is inactive")
	}

	// The jti is stored until every replica refuses the token as expired. That takes three times the
	// clock skew after the token's exp, see jws.RetentionAfterExpiry.
	claims := h.claims(token)
	want := claims.Expiry.Add(3 * skew).Sub(claims.IssuedAt)
	if got := h.redis.TTL("signet:jti:" + claims.ID); got < want || got > want+time.Millisecond {
		t.Errorf("the jti is stored for %v, want %v", got, want)
	}
	h.advance(claims.Expiry.Add(skew).Sub(h.clock()) - time.Millisecond)
	if h.isActive("gateway", token) {
		t.Error("the revoked token is active just before it has expired for every clock")
	}

	// Revoking an access token of a session does not end the session.
	login := h.login()
	if err := h.Revoke(t.Context(), h.caller("login"), login.AccessToken); err != nil {
		t.Fatal(err)
	}
	if h.isActive("login", login.AccessToken) {
		t.Error("the revoked access token of a session is active")
	}
	if !h.isActive("login", login.RefreshToken) {
		t.Error("the session has ended with one of its access tokens")
	}
}

// TestRevokeWhatIsNotItsOwn: a client asks to revoke a token of another client, or a text that is
// no token. The request succeeds and changes nothing.
func TestRevokeWhatIsNotItsOwn(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	login := h.login()
	before := h.redisDump()
	for name, token := range map[string]string{
		"an access token of login":  login.AccessToken,
		"a refresh token of login":  login.RefreshToken,
		"no text":                   "",
		"a word":                    "nonsense",
		"no JWT":                    "a.b.c",
		"the prefix":                "sgr_",
		"an invented refresh token": "sgr_" + strings.Repeat("A", refresh.TokenLength-len("sgr_")),
		"a changed signature":       login.AccessToken[:len(login.AccessToken)-4] + "AAAA",
	} {
		t.Run(name, func(t *testing.T) {
			for _, client := range []string{"rival", "gateway", "orders"} {
				if err := h.Revoke(t.Context(), h.caller(client), token); err != nil {
					t.Errorf("%s: %v", client, err)
				}
			}
		})
	}
	if after := h.redisDump(); after != before {
		t.Errorf("something in Redis has changed:\n%s", after)
	}
	if !h.isActive("login", login.AccessToken) || !h.isActive("login", login.RefreshToken) {
		t.Error("another client has revoked a token of login")
	}
}

// TestRevokeDuringAnOutage: while the public keys, Redis or the secrets of refresh tokens cannot
// be read, Revoke returns Unavailable. It must not report success for a token that stays active.
func TestRevokeDuringAnOutage(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	login := h.login()
	requests := 0
	wantUnavailable := func(tokens ...string) {
		t.Helper()
		for _, token := range tokens {
			requests++
			h.wantCode(t, h.Revoke(t.Context(), h.caller("login"), token), issuer.Unavailable)
		}
	}

	h.ready = false // the public keys have not been read
	wantUnavailable(login.AccessToken)
	h.ready = true

	h.redis.SetError("READONLY You can't write against a read only replica.")
	wantUnavailable(login.AccessToken, login.RefreshToken)
	h.redis.SetError("")

	h.macKeys.Down(true)
	wantUnavailable(login.RefreshToken)
	h.macKeys.Down(false)

	if !h.isActive("login", login.AccessToken) || !h.isActive("login", login.RefreshToken) {
		t.Error("a token was revoked, though the answer was Unavailable")
	}
	h.redis.Close()
	wantUnavailable(login.AccessToken, login.RefreshToken)
	if n := h.refused("revoke", issuer.Unavailable); n != float64(requests) {
		t.Errorf("%v refusals were counted, want %d", n, requests)
	}
}

// TestVerify: a gateway may let a request pass if its token is active, for the gateway's API, and
// has all of the demanded scope. Otherwise Verify returns the error for the client, and no
// claims.
func TestVerify(t *testing.T) {
	t.Parallel()
	usage := &keyUsage{}
	h := newHarness(t, func(c *issuer.Config) { c.Usage = usage })
	login := h.login() // for api and billing, with the scope "profile mail orders:read"
	withoutScope := h.clientToken("mac", issuer.TokenRequest{})
	revoked := h.login().AccessToken
	if err := h.Revoke(t.Context(), h.caller("login"), revoked); err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		token    string // "" = the access token in login
		audience string // "" = api
		scope    []string
		want     issuer.Code // "" = the request may pass
	}{
		"one of its audiences":       {audience: api},
		"the other one":              {audience: billing},
		"the same with a slash":      {audience: api + "/"},
		"another audience":           {audience: "https://rival.example.com", want: issuer.InvalidToken},
		"the beginning of one":       {audience: "https://api.example", want: issuer.InvalidToken},
		"another audience and scope": {audience: "x", scope: []string{"orders:write"}, want: issuer.InvalidToken},

		"all its scope":            {scope: []string{"orders:read", "profile", "mail"}},
		"a scope that it lacks":    {scope: []string{"profile", "orders:write"}, want: issuer.InsufficientScope},
		"the beginning of a scope": {scope: []string{"orders"}, want: issuer.InsufficientScope},
		"no scope, none demanded":  {token: withoutScope},
		"no scope, one demanded":   {token: withoutScope, scope: []string{"profile"}, want: issuer.InsufficientScope},

		"a refresh token": {token: login.RefreshToken, want: issuer.InvalidToken},
		"a revoked token": {token: revoked, want: issuer.InvalidToken},
		"no JWT":          {token: "a.b.c", want: issuer.InvalidToken},
	} {
		request := issuer.VerifyRequest{
			Token: cmp.Or(test.token, login.AccessToken), Audience: cmp.Or(test.audience, api), Scope: test.scope,
		}
		wantVerified(t, h, name, request, test.want)
	}
	wantVerified(t, h, "no token", issuer.VerifyRequest{Audience: api}, issuer.InvalidToken)
	wantVerified(t, h, "no audience", issuer.VerifyRequest{Token: login.AccessToken}, issuer.InvalidToken)

	if n := h.refused("verify", issuer.InsufficientScope); n != 3 { // one for each such case in the table
		t.Errorf("%v refusals with %s were counted, want 3", n, issuer.InsufficientScope)
	}
	if !slices.Contains(usage.introspected, "mac") || !slices.Contains(usage.introspected, "main") {
		t.Errorf("questions were counted for the rings %v, want mac and main among them", usage.introspected)
	}
	// Vault's time is shared out by client ID. Gateways have no client ID, so all of them share one
	// that belongs to no client.
	for _, request := range h.holder.MACRequests() {
		id := request.Record.ClientID
		if _, isClient := h.registry.Lookup(id); id == "" || isClient {
			t.Errorf("Vault was asked on the account of %q, want that of all gateways", id)
		}
	}
}

// wantVerified checks that Verify returns claims, or the wanted error and no claims.
func wantVerified(t *testing.T, h *harness, name string, request issuer.VerifyRequest, want issuer.Code) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		claims, err := h.Verify(t.Context(), request)
		if want == "" {
			if err != nil || claims.Subject == "" {
				t.Errorf("claims %+v, %v; want claims and no error", claims, err)
			}
			return
		}
		h.wantCode(t, err, want)
		if claims.Subject != "" {
			t.Errorf("claims came with the error: %+v", claims)
		}
	})
}

// TestVaultIsAskedForOwnTokensOnly: only Vault can check an HS256 token. Signet asks Vault only if
// the token concerns the client that introspects or revokes it. The request to Vault names that
// client.
func TestVaultIsAskedForOwnTokensOnly(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	token := h.clientToken("mac", issuer.TokenRequest{}) // for the audience api, which the client login is
	if h.isActive("gateway", token) {
		t.Error("the token is active for a client that it does not concern")
	}
	if err := h.Revoke(t.Context(), h.caller("login"), token); err != nil {
		t.Errorf("revoking another client's token: %v", err)
	}
	if n := h.holder.VerifyMACCalls(); n != 0 {
		t.Errorf("Vault was asked %d times, want not at all", n)
	}

	if !h.isActive("login", token) {
		t.Error("the token is inactive for its audience")
	}
	if err := h.Revoke(t.Context(), h.caller("mac"), token); err != nil {
		t.Error(err)
	}
	if h.isActive("login", token) {
		t.Error("the token is active after its revocation")
	}
	var askers []string
	for _, request := range h.holder.MACRequests() {
		askers = append(askers, request.Record.ClientID)
	}
	if want := []string{"login", "mac", "login"}; !slices.Equal(askers, want) {
		t.Errorf("Vault was asked on the account of %q, want %q", askers, want)
	}
}

// keyUsage is an issuer.Usage that stores the ring of the key for each call.
type keyUsage struct {
	mu                   sync.Mutex
	issued, introspected []string // names of rings, in the order of the calls
}

func (u *keyUsage) Issued(key signer.Key) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.issued = append(u.issued, key.Ring)
}

func (u *keyUsage) Introspected(key signer.Key) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.introspected = append(u.introspected, key.Ring)
}

func (u *keyUsage) want(t *testing.T, issued, introspected []string) {
	t.Helper()
	if !slices.Equal(u.issued, issued) || !slices.Equal(u.introspected, introspected) {
		t.Fatalf("issued %v, introspected %v; want %v and %v", u.issued, u.introspected, issued, introspected)
	}
}

// TestUsage: the use of a key is counted for each token that a client gets, by any grant, and for
// each introspection of a token that the key has signed.
func TestUsage(t *testing.T) {
	t.Parallel()
	usage := &keyUsage{}
	h := newHarness(t, func(c *issuer.Config) { c.Usage = usage })
	macToken := h.clientToken("mac", issuer.TokenRequest{})
	login := h.login()
	refreshed := h.mustRefresh(login.RefreshToken)
	fast, err := h.Issue(t.Context(), h.caller("wide"), issuer.IssueRequest{Subject: "bob", Ring: "fast"})
	if err != nil {
		t.Fatal(err)
	}
	issued := []string{"mac", "main", "main", "fast"}
	usage.want(t, issued, nil)

	for _, token := range []string{macToken, fast.AccessToken, refreshed.AccessToken} {
		if !h.isActive("login", token) {
			t.Fatal("a new token is inactive")
		}
	}
	introspected := []string{"mac", "fast", "main"}
	usage.want(t, issued, introspected)

	// These introspections are not counted: of texts without a good signature, of a refresh token,
	// and of a token that does not concern the client.
	forged := fast.AccessToken[:len(fast.AccessToken)-8] + "AAAAAAAA"
	for _, token := range []string{"", "a.b.c", forged, refreshed.RefreshToken} {
		h.introspect("login", token)
	}
	if h.isActive("gateway", fast.AccessToken) {
		t.Fatal("a token is active for a client that it does not concern")
	}
	usage.want(t, issued, introspected)

	// The introspection of a revoked token is counted, because somebody still uses the token.
	if err := h.Revoke(t.Context(), h.caller("mac"), macToken); err != nil {
		t.Fatal(err)
	}
	if h.isActive("login", macToken) {
		t.Fatal("the token is active after its revocation")
	}
	introspected = append(introspected, "mac")
	usage.want(t, issued, introspected)

	// No client gets a token for a session that has ended, nor while Vault is down.
	h.advance(idle)
	if _, err := h.refresh("login", refreshed.RefreshToken); err == nil {
		t.Fatal("a session was refreshed after its end")
	}
	h.holder.FailBackend(signer.ErrUnavailable)
	if _, err := h.Token(t.Context(), h.caller("mac"), clients.GrantClientCredentials, issuer.TokenRequest{}); err == nil {
		t.Fatal("a token was signed while Vault is down")
	}
	usage.want(t, issued, introspected)
}
