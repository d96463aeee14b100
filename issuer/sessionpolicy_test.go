package issuer_test

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/redis/go-redis/v9"

	"signet/audit"
	"signet/clients"
	"signet/issuer"
	"signet/refresh"
	"signet/refresh/refreshtest"
	"signet/testutil"
	"signet/testutil/realtest"
)

const (
	day   = 24 * time.Hour
	month = 30 * day
)

// A limitsHarness has one client, "app", whose session limits reach the issuer and the store
// as they do in a replica.
type limitsHarness struct {
	*harness

	redisClient *redis.Client
	cfg         issuer.Config
}

func newLimitsHarness(t *testing.T) *limitsHarness {
	t.Helper()
	h := &limitsHarness{}
	h.harness = newHarness(t, func(c *issuer.Config) { h.cfg = *c })
	h.redisClient = redis.NewClient(&redis.Options{Addr: h.address, MaxRetries: -1, ContextTimeoutEnabled: true})
	t.Cleanup(func() { _ = h.redisClient.Close() })
	h.restart(month, 7*day)
	return h
}

// restart replaces the replica with one that has these limits in signet.yaml, and none in the
// client's entry.
func (h *limitsHarness) restart(absolute, idle time.Duration) {
	h.t.Helper()
	h.setOnlyClient(limitsEntry())
	defaults := h.cfg.Defaults
	defaults.Absolute, defaults.Idle, defaults.Grace = absolute, idle, grace
	logger := slog.New(slog.DiscardHandler)
	registry, err := clients.Open(clients.Config{Path: h.clientsPath, Defaults: defaults, MaxIdle: absolute, MaxGrace: day, Logger: logger})
	if err != nil {
		h.t.Fatal(err)
	}
	h.registry, h.metrics = registry, prometheus.NewRegistry()
	h.store = refreshtest.New(refresh.Config{
		Redis:      h.redisClient,
		Keys:       h.macKeys,
		Absolute:   absolute,
		PolicyFor:  issuer.SessionPolicies(defaults, registry),
		ClockSkew:  skew,
		Now:        h.clock,
		Logger:     logger,
		Registerer: h.metrics,
	})
	h.cfg.Defaults, h.cfg.Clients, h.cfg.Sessions, h.cfg.Registerer = defaults, registry, h.store, h.metrics
	h.Issuer = issuer.New(h.cfg)
}

func limitsEntry() map[string]any {
	return map[string]any{
		"grants":    []string{"issue", "refresh_token", "token_exchange"},
		"subjects":  []string{"user:*"},
		"users":     []any{map[string]string{"issuer": "okta"}},
		"audiences": []string{api},
		"sessions":  "all",
	}
}

// limits holds the durations that an entry sets, by key.
type limits map[string]time.Duration

func (h *limitsHarness) setLimits(l limits) {
	h.t.Helper()
	entry := limitsEntry()
	for key, d := range l {
		entry[key] = d.String()
	}
	h.setOnlyClient(entry)
}

func (h *limitsHarness) start() *issuer.Response {
	h.t.Helper()
	return h.openSession("app", issuer.IssueRequest{Subject: "user:alice"})
}

func (h *limitsHarness) next(last *issuer.Response) *issuer.Response {
	h.t.Helper()
	response, err := h.refresh("app", last.RefreshToken)
	if err != nil {
		h.t.Fatal(err)
	}
	return response
}

func (h *limitsHarness) listed() []refresh.Session {
	h.t.Helper()
	sessions, _, err := h.ListSessions(h.t.Context(), h.caller("app"), refresh.ListRequest{Owner: refresh.Owner{ClientID: "app"}, Limit: 100})
	if err != nil {
		h.t.Fatal(err)
	}
	return sessions
}

func (h *limitsHarness) wantRejected(last *issuer.Response, want refresh.Cause) {
	h.t.Helper()
	_, err := h.refresh("app", last.RefreshToken)
	h.wantCode(h.t, err, issuer.InvalidGrant)
	wantRefreshCause(h.t, err, want)
}

func wantRefreshCause(t *testing.T, err error, want refresh.Cause) {
	t.Helper()
	if got, ok := errors.AsType[*refresh.RejectionError](err); !ok || got.Cause != want {
		t.Errorf("got %v, want the cause %s", err, want)
	}
}

func TestShortenedLimitSuspendsSession(t *testing.T) {
	t.Parallel()
	for name, shorten := range map[string]func(*limitsHarness){
		"absolute":         func(h *limitsHarness) { h.setLimits(limits{"absolute": 3 * time.Hour}) },
		"idle":             func(h *limitsHarness) { h.setLimits(limits{"idle": time.Hour}) },
		"refresh.absolute": func(h *limitsHarness) { h.restart(3*time.Hour, 3*time.Hour) },
		"refresh.idle":     func(h *limitsHarness) { h.restart(month, time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newLimitsHarness(t)
			last := h.start()
			h.advance(2 * time.Hour)
			last = h.next(last)
			end := h.clock().Add(time.Hour).Truncate(time.Second)
			shorten(h)

			h.advance(time.Hour - time.Millisecond)
			if got := h.introspect("app", last.RefreshToken); got == nil || !got.Claims.Expiry.Equal(end) {
				t.Errorf("just before the limit: got %+v, want exp %v", got, end)
			}
			h.advance(time.Millisecond)
			stored, signatures := h.redisDump(), h.backend.SignCalls()
			h.wantRejected(last, "lifetime_not_allowed")
			if n := testutil.MetricSum(t, h.metrics, "signet_refresh_refused_total", "lifetime_not_allowed"); n != 1 {
				t.Errorf("counted %v rejections, want 1", n)
			}
			_, err := h.Introspect(t.Context(), h.caller("app"), last.RefreshToken)
			wantRefreshCause(t, err, "lifetime_not_allowed")
			if h.redisDump() != stored || h.backend.SignCalls() != signatures {
				t.Error("the rejection wrote to Redis or signed a token")
			}

			h.restart(month, 7*day)
			h.next(last)
		})
	}
}

func TestTokensEndWithinLimits(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		before, after           limits
		retry                   bool
		wait                    time.Duration
		wantAccess, wantRefresh time.Duration
	}{
		"shorter absolute": {after: limits{"absolute": time.Hour}, wait: 59 * time.Minute, wantAccess: time.Minute, wantRefresh: time.Minute},
		"longer absolute":  {before: limits{"absolute": time.Hour}, wait: 59 * time.Minute, wantAccess: time.Minute, wantRefresh: time.Minute},
		"shorter idle":     {after: limits{"idle": time.Hour}, wait: 59 * time.Minute, wantAccess: defaultTTL, wantRefresh: time.Hour},
		"a users rule does not shorten a session": {wait: 13 * time.Hour, wantAccess: defaultTTL, wantRefresh: 7 * day},
		"a retry does not restart a shorter idle": {
			after: limits{"idle": defaultTTL}, retry: true, wait: 20 * time.Second,
			wantAccess: 280 * time.Second, wantRefresh: 280 * time.Second,
		},
		"a late retry restarts a shorter idle": {
			after: limits{"idle": time.Hour, "grace": time.Hour}, retry: true, wait: 59 * time.Minute,
			wantAccess: defaultTTL, wantRefresh: time.Hour,
		},
		"a retry under unchanged limits": {
			before: limits{"idle": defaultTTL}, after: limits{"idle": defaultTTL}, retry: true, wait: 20 * time.Second,
			wantAccess: defaultTTL, wantRefresh: 280 * time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newLimitsHarness(t)
			h.setLimits(test.before)
			first := h.start()
			if test.retry {
				h.next(first)
			}
			h.setLimits(test.after)

			h.advance(test.wait)
			if got := h.next(first); got.ExpiresIn != seconds(test.wantAccess) || got.RefreshExpiresIn != seconds(test.wantRefresh) {
				t.Errorf("got lifetimes of %d s and %d s, want %v and %v", got.ExpiresIn, got.RefreshExpiresIn, test.wantAccess, test.wantRefresh)
			}
		})
	}
}

func TestLastSecondOfShortenedLimit(t *testing.T) {
	t.Parallel()
	h := newLimitsHarness(t)
	first := h.start()
	h.setLimits(limits{"absolute": time.Hour})
	h.advance(time.Hour - time.Millisecond)
	h.wantRejected(first, "lifetime_not_allowed")
}

// The other cause would advise the operator to restore a limit that was never shortened.
func TestLastSecondOfStoredLimit(t *testing.T) {
	t.Parallel()
	h := newLimitsHarness(t)
	h.setLimits(limits{"absolute": time.Hour})
	first := h.start()

	h.advance(time.Hour - time.Millisecond)

	h.wantRejected(first, refresh.CauseExpired)
}

func TestReuseIsDetectedPastShortenedLimit(t *testing.T) {
	t.Parallel()
	h := newLimitsHarness(t)
	first := h.start()
	second := h.next(first)
	h.setLimits(limits{"absolute": time.Minute})
	h.advance(2 * time.Minute)
	if _, err := h.Verify(t.Context(), issuer.VerifyRequest{Token: second.AccessToken, Audience: api}); err != nil {
		t.Errorf("verifying an access token from before the change: %v", err)
	}
	h.wantRejected(first, refresh.CauseReuse)
	h.setLimits(nil)
	h.wantRejected(second, refresh.CauseRevoked)
}

func TestLimitsUseRedisClock(t *testing.T) {
	t.Parallel()
	h := newLimitsHarness(t)
	first, created := h.start(), h.clock()
	h.setLimits(limits{"idle": time.Hour})

	h.redis.SetTime(created.Add(time.Hour))
	if h.isActive("app", first.RefreshToken) {
		t.Error("the session is active, although the limit has passed on Redis's clock")
	}
	h.wantRejected(first, "lifetime_not_allowed")

	h.advance(2 * time.Hour)
	h.redis.SetTime(created)
	if !h.isActive("app", first.RefreshToken) {
		t.Error("the session is inactive, although the limit has passed only on the replica's clock")
	}
	h.next(first)
}

// TestLimitsAmongRefreshesAndLogouts lowers and restores both limits at random. No session may
// be refreshed past a current limit or after a logout, and every other refresh must succeed.
func TestLimitsAmongRefreshesAndLogouts(t *testing.T) {
	t.Parallel()
	seen := map[string]int{}
	for seed := range uint64(realtest.Cases(100)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := &limitsModel{limitsHarness: newLimitsHarness(t), random: rand.New(rand.NewPCG(seed, 5)), seen: seen}
			m.changeLimits()
			for range 150 {
				m.step()
			}
		})
	}
	wanted := []string{"refreshed", "past absolute", "past idle", "resumed", "expired"}
	for _, kind := range logoutKinds {
		wanted = append(wanted, kind+" past a limit")
	}
	for _, want := range wanted {
		if seen[want] == 0 {
			t.Errorf("no case of %q in %v", want, seen)
		}
	}
}

var logoutKinds = []string{"token", "sid", "subject", "subject and client", "client", "reuse", "provider's sid", "provider's sub"}

// A limitsModel predicts the result of each refresh.
type limitsModel struct {
	*limitsHarness

	random         *rand.Rand
	absolute, idle time.Duration
	sessions       []*modelSession
	seen           map[string]int
}

type modelSession struct {
	sid, subject         string
	used, token          string // the previous and the newest refresh token
	created, refreshed   time.Time
	end, idleEnd         time.Time // as stored
	suspended, loggedOut bool
}

const modelAbsolute, modelIdle = 10 * time.Hour, 6 * time.Hour

func earlier(a, b time.Time) time.Time { return slices.MinFunc([]time.Time{a, b}, time.Time.Compare) }

func (m *limitsModel) step() {
	m.advance(time.Duration(1+m.random.IntN(20)) * time.Minute)
	n := m.random.IntN(10)
	if n < 2 || len(m.sessions) == 0 {
		m.logIn()
		return
	}
	recent := m.sessions[max(0, len(m.sessions)-5):]
	switch s := recent[m.random.IntN(len(recent))]; {
	case n < 4:
		m.changeLimits()
	case n < 6 && m.isStored(s):
		m.logOut(s, logoutKinds[m.random.IntN(len(logoutKinds))])
	default:
		m.checkRefresh(s)
	}
}

func (m *limitsModel) changeLimits() {
	m.absolute = []time.Duration{20 * time.Minute, modelAbsolute, modelAbsolute}[m.random.IntN(3)]
	m.idle = min(m.absolute, []time.Duration{10 * time.Minute, modelIdle}[m.random.IntN(2)])
	m.applyLimits()
}

// applyLimits puts the limits either in signet.yaml or in the entry.
func (m *limitsModel) applyLimits() {
	if m.random.IntN(2) == 0 {
		m.restart(m.absolute, m.idle)
		return
	}
	m.restart(month, month)
	m.setLimits(limits{"absolute": m.absolute, "idle": m.idle})
}

func (m *limitsModel) restoreLimits() {
	m.absolute, m.idle = modelAbsolute, modelIdle
	m.applyLimits()
}

func loginNames(subject string) []string {
	return []string{"\x00sid\x00" + subject, "\x00sub\x00" + subject}
}

// logIn starts a federated session, because every kind of logout can reach one.
func (m *limitsModel) logIn() {
	if m.random.IntN(4) > 0 {
		m.restoreLimits()
		defer m.changeLimits()
	}
	user, now := m.alice(), m.clock()
	user.Subject = fmt.Sprint("okta:", len(m.sessions))
	user.TokenID, user.Digest, user.Logins, user.AuthTime = user.Subject, user.Subject, loginNames(user.Subject), user.IssuedAt
	response, err := m.Token(m.t.Context(), m.caller("app"), clients.GrantTokenExchange, issuer.TokenRequest{User: user, WithRefreshToken: true})
	if err != nil {
		m.t.Fatal(err)
	}
	s := &modelSession{
		sid:       m.claims(response.AccessToken).SessionID,
		subject:   user.Subject,
		token:     response.RefreshToken,
		created:   now,
		refreshed: now,
		end:       now.Add(m.absolute),
		idleEnd:   now.Add(m.idle),
	}
	m.sessions = append(m.sessions, s)
	m.checkRefresh(s) // leaves a token to reuse
}

func (m *limitsModel) isStored(s *modelSession) bool {
	return !s.loggedOut && m.clock().Before(s.idleEnd)
}

func (m *limitsModel) predict(s *modelSession) (outcome string, accepted bool) {
	switch now := m.clock(); {
	case s.loggedOut:
		return "logged out", false
	case !m.isStored(s):
		return "expired", false
	case now.Sub(s.created) >= m.absolute:
		return "past absolute", false
	case now.Sub(s.refreshed) >= m.idle:
		return "past idle", false
	case s.suspended:
		return "resumed", true
	}
	return "refreshed", true
}

func (m *limitsModel) checkRefresh(s *modelSession) {
	outcome, want := m.predict(s)
	m.seen[outcome]++
	active := m.isActive("app", s.token)
	response, err := m.refresh("app", s.token)
	if active != want || (err == nil) != want {
		m.t.Fatalf("%s should be %s: got active = %t and the error %v", s.subject, outcome, active, err)
	}
	s.suspended = !want
	if !want {
		m.wantCode(m.t, err, issuer.InvalidGrant)
		return
	}
	now := m.clock()
	s.used, s.token = s.token, response.RefreshToken
	s.refreshed, s.idleEnd = now, earlier(s.end, now.Add(m.idle))
	left := earlier(s.idleEnd, s.created.Add(m.absolute)).Sub(now)
	if response.RefreshExpiresIn != seconds(left) || response.ExpiresIn != seconds(min(left, defaultTTL)) {
		m.t.Fatalf("%s has %v left: got lifetimes of %d s and %d s", s.subject, left, response.ExpiresIn, response.RefreshExpiresIn)
	}
}

func (m *limitsModel) logOut(s *modelSession, kind string) {
	if !slices.ContainsFunc(m.listed(), func(l refresh.Session) bool { return l.SID == s.sid && l.IdleExpiresAt.Equal(s.idleEnd) }) {
		m.t.Fatalf("%s is not listed with its stored expiry", s.subject)
	}

	if _, accepted := m.predict(s); !accepted {
		m.seen[kind+" past a limit"]++
	}
	ctx, caller := m.t.Context(), m.caller("app")
	reached, counted := []*modelSession{s}, 1

	var err error
	switch kind {
	case "token":
		err = m.Revoke(ctx, caller, s.token)
	case "sid":
		counted, err = m.RevokeSession(ctx, caller, s.sid, "")
	case "subject":
		counted, _, err = m.RevokeSessions(ctx, caller, refresh.Owner{Subject: s.subject})
	case "subject and client":
		counted, _, err = m.RevokeSessions(ctx, caller, refresh.Owner{Subject: s.subject, ClientID: "app"})
	case "client":
		reached = slices.DeleteFunc(slices.Clone(m.sessions), func(s *modelSession) bool { return !m.isStored(s) })
		counted, _, err = m.RevokeSessions(ctx, caller, refresh.Owner{ClientID: "app"})
	case "reuse":
		m.wantRejected(&issuer.Response{RefreshToken: s.used}, refresh.CauseReuse)
	default:
		user := m.alice()
		user.Logins = loginNames(s.subject)
		err = m.Logout(ctx, m.logout(user, kind == "provider's sub"), audit.Record{})
	}

	if err != nil || counted != len(reached) {
		m.t.Fatalf("logout of %s by %s: got %d sessions, %v, want %d", s.subject, kind, counted, err, len(reached))
	}

	for _, s := range reached {
		s.loggedOut = true
	}

	// The logout must outlast the shortest limit.
	m.advance(21 * time.Minute)
	m.restoreLimits()
	m.checkRefresh(s)
	m.changeLimits()
}
