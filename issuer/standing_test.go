package issuer_test

import (
	"cmp"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"signet/clients"
	"signet/internal/cause"
	"signet/issuer"
	"signet/refresh"
	"signet/refresh/refreshtest"
	"signet/testutil"
	"signet/testutil/expect"
)

// A standingHarness has a replica that can start afresh from any clients file, even an invalid one.
type standingHarness struct {
	*harness

	cfg         issuer.Config
	redisClient *redis.Client
}

func newStandingHarness(t *testing.T, text string) *standingHarness {
	t.Helper()
	h := &standingHarness{}
	h.harness = newHarness(t, func(c *issuer.Config) { h.cfg = *c })
	h.redisClient = redis.NewClient(&redis.Options{Addr: h.address, MaxRetries: -1, ContextTimeoutEnabled: true})
	t.Cleanup(func() { _ = h.redisClient.Close() })
	h.deploy(text)
	return h
}

func (h *standingHarness) deploy(text string) {
	h.t.Helper()
	testutil.WriteFile(h.t, h.clientsPath, text)
	logger := slog.New(slog.DiscardHandler)
	registry, err := clients.Open(clients.Config{Path: h.clientsPath, Defaults: h.cfg.Defaults, Issuer: issuerURL, Logger: logger})
	if err != nil {
		h.t.Fatal(err)
	}

	h.registry = registry
	h.store = refreshtest.New(refresh.Config{
		Redis:    h.redisClient,
		Keys:     h.macKeys,
		Idle:     idle,
		Absolute: absolute,
		Limit:    issuer.SessionLimits(h.cfg.Defaults, registry),
		Now:      h.clock,
		Logger:   logger,
	})
	h.cfg.Clients, h.cfg.Sessions, h.cfg.Registerer = registry, h.store, nil
	h.Issuer = issuer.New(h.cfg)
}

func (h *standingHarness) countListed(subject string) int {
	h.t.Helper()
	sessions, _, err := h.ListSessions(h.t.Context(), h.caller("api"), refresh.ListRequest{Owner: refresh.Owner{Subject: subject}})
	if err != nil {
		h.t.Fatal(err)
	}
	return len(sessions)
}

func (h *standingHarness) passOn(clientID, token string) (string, error) {
	h.t.Helper()
	response, err := h.Token(h.t.Context(), h.caller(clientID), clients.GrantTokenExchange, issuer.TokenRequest{Token: token})
	if err != nil {
		return "", err
	}
	return response.AccessToken, nil
}

// outcome names the result of a request.
func outcome(err error) string {
	if e, ok := errors.AsType[*issuer.Error](err); ok {
		return string(e.Code)
	}
	if errors.Is(err, issuer.ErrInactive) {
		return "inactive"
	}
	if err != nil {
		return err.Error()
	}
	return "ok"
}

const (
	loginEntry = "  - {id: login, grants: [issue, refresh_token], subjects: ['user:*'], audiences: [a, b], scopes: [read]}\n"
	shopEntry  = "  - {id: shop, grants: [token_exchange], exchanges: [a], audiences: [a], scopes: [read]}\n"
	apiEntry   = "  - {id: api, grants: [token_exchange], exchanges: [a], audiences: [a], scopes: [read], introspect: true, sessions: all}\n"
	chainFile  = "clients:\n" + loginEntry + shopEntry + apiEntry
)

func TestTokenNeedsItsClients(t *testing.T) {
	t.Parallel()
	rejected := []string{"invalid_token", "inactive", "invalid_request"}
	unavailable := []string{"temporarily_unavailable", "temporarily_unavailable", "temporarily_unavailable"}
	for name, c := range map[string]struct {
		exchangedBy []string
		old, new    string
		want        []string // from /v1/verify, introspection and an exchange
		cause       cause.Kind
	}{
		"disabled":                {nil, "id: login", "id: login, enabled: false", rejected, cause.DisabledClient},
		"removed":                 {nil, loginEntry, "", rejected, cause.UnknownClient},
		"invalid":                 {nil, "id: login", "id: login, typo: 1", unavailable, ""},
		"another client removed":  {nil, shopEntry, "", []string{"ok", "ok", "ok"}, ""},
		"last actor disabled":     {[]string{"shop"}, "id: shop", "id: shop, enabled: false", rejected, cause.DisabledClient},
		"earlier actor removed":   {[]string{"shop", "api"}, shopEntry, "", rejected, cause.UnknownClient},
		"earlier actor's invalid": {[]string{"shop", "api"}, "id: shop", "id: shop, typo: 1", unavailable, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newStandingHarness(t, chainFile)
			token := h.openSession("login", issuer.IssueRequest{Subject: "user:alice"}).AccessToken
			for _, id := range c.exchangedBy {
				var err error
				if token, err = h.passOn(id, token); err != nil {
					t.Fatal(err)
				}
			}

			h.deploy(strings.Replace(chainFile, c.old, c.new, 1))
			_, verifyErr := h.Verify(t.Context(), issuer.VerifyRequest{Token: token, Audience: "a"})
			_, introspectErr := h.Introspect(t.Context(), h.caller("api"), token)
			_, exchangeErr := h.passOn("api", token)

			expect.Equal(t, "outcomes", []string{outcome(verifyErr), outcome(introspectErr), outcome(exchangeErr)}, c.want)
			why, _ := errors.AsType[*cause.Error](verifyErr)
			expect.Equal(t, "cause", cmp.Or(why, &cause.Error{}).Kind, c.cause)

			h.deploy(chainFile)
			expect.Equal(t, "active once restored", h.isActive("api", token), true)
		})
	}
}

func TestListOmitsSuspendedSessions(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		old, new string
		want     int
	}{
		"disabled":               {"id: login", "id: login, enabled: false", 0},
		"removed":                {loginEntry, "", 0},
		"no refresh_token grant": {"issue, refresh_token", "issue", 0},
		"other subjects":         {"user:*", "staff:*", 0},
		"other audiences":        {"[a, b]", "[c]", 0},
		"other scopes":           {"[a, b], scopes: [read]", "[a, b], scopes: [write]", 0},
		"one audience is left":   {"[a, b]", "[b]", 1},
		"scope left at one":      {"[a, b]", "[{audience: a, scopes: [write]}, b]", 1},
		"invalid":                {"id: login", "id: login, typo: 1", 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newStandingHarness(t, chainFile)
			session := h.openSession("login", issuer.IssueRequest{Subject: "user:alice", Audience: []string{"a", "b"}})
			edited := strings.Replace(chainFile, c.old, c.new, 1)

			h.deploy(edited)
			expect.Equal(t, "listed", h.countListed("user:alice"), c.want)

			h.deploy(chainFile)
			h.mustRefresh(session.RefreshToken)

			h.deploy(edited)
			n, _, err := h.RevokeSessions(t.Context(), h.caller("api"), refresh.Owner{Subject: "user:alice"})
			if err != nil {
				t.Fatal(err)
			}
			expect.Equal(t, "revoked", n, 1)
		})
	}
}

func TestSessionNeedsItsUsersRule(t *testing.T) {
	t.Parallel()
	const (
		okta  = "{name: okta, issuer: 'https://acme.okta.com'}"
		staff = "{issuer: okta, claims: {groups: staff}}"
		guest = "{issuer: okta, claims: {groups: guests}}"
	)
	file := func(issuerEntry, rules string) string {
		return "issuers:\n  - " + issuerEntry + "\nclients:\n" + apiEntry +
			"  - {id: portal, grants: [token_exchange, refresh_token, issue], subjects: ['okta:*'], audiences: [a], users: [" + rules + "]}\n"
	}
	for name, c := range map[string]struct {
		after                  string
		storedBy021            bool
		refresh, introspection string
		listed                 int
	}{
		"rule removed":     {file(okta, guest), false, "invalid_grant", "inactive", 0},
		"rule loosened":    {file(okta, "{issuer: okta}"), false, "ok", "ok", 1},
		"issuer invalid":   {file("{name: okta, issuer: 'https://acme.okta.com', typo: 1}", staff), false, "temporarily_unavailable", "temporarily_unavailable", 1},
		"stored by 0.21.0": {file(okta, guest), true, "ok", "ok", 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			before := file(okta, staff+", "+guest)
			h := newStandingHarness(t, before)
			user := h.alice()
			if !c.storedBy021 {
				user.Admission = h.registry.Admissions(h.caller("portal").Client)[0]
			}
			token := h.federatedLogin(user).RefreshToken

			h.deploy(c.after)
			_, err := h.Introspect(t.Context(), h.caller("portal"), token)
			expect.Equal(t, "introspection", outcome(err), c.introspection)
			expect.Equal(t, "listed", h.countListed(user.Subject), c.listed)
			response, err := h.refresh("portal", token)
			expect.Equal(t, "refresh", outcome(err), c.refresh)

			if err == nil {
				token = response.RefreshToken
			}
			h.deploy(before)
			_, err = h.refresh("portal", token)
			expect.Equal(t, "refresh once restored", outcome(err), "ok")
		})
	}
}

func TestBrowsersProofBindsEarlierSession(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sessionKey string
		want       string // for a refresh with another key
	}{
		"a browser's proof":       {"first", "invalid_grant"},
		"the service's own proof": {"", "ok"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newStandingHarness(t, chainFile)
			earlier := h.openSession("login", issuer.IssueRequest{Subject: "user:alice"})
			h.deploy(strings.Replace(chainFile, "id: login", "id: login, dpop: true", 1))

			caller := h.caller("login")
			caller.BoundKey, caller.SessionKey = "first", c.sessionKey
			next, err := h.Token(t.Context(), caller, clients.GrantRefreshToken, issuer.TokenRequest{Token: earlier.RefreshToken})
			if err != nil {
				t.Fatal(err)
			}
			caller.BoundKey, caller.SessionKey = "second", ""
			_, err = h.Token(t.Context(), caller, clients.GrantRefreshToken, issuer.TokenRequest{Token: next.RefreshToken})

			expect.Equal(t, "refresh with another key", outcome(err), c.want)
		})
	}
}
