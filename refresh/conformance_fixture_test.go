package refresh_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
	"signet/refresh/refreshtest"
)

// A harness provides the Redis server and clock for one test.
type harness struct {
	// Redis is the client for this test. Tests may share a server but not a client, because
	// each test adds a hook to its client.
	Redis redis.UniversalClient
	// Advance moves the server's clock forward, or sleeps if the clock is real.
	Advance func(time.Duration)
	// Now is the store's local clock, which must agree with the server's. It defaults to
	// time.Now.
	Now func() time.Time
	// TimeUnit is the unit of time for expiry tests, which advance the clock by small
	// multiples of it. With a real clock it should be short, but much longer than a round
	// trip.
	TimeUnit time.Duration
	// HasFakeClock reports whether the server's clock moves only when Advance is called.
	HasFakeClock bool
	// HasMemoryUsage reports whether the server supports the MEMORY USAGE command.
	HasMemoryUsage bool
}

const (
	client   = "login"
	subject  = "user:alice"
	longTime = time.Hour // longer than any test takes
)

// tb is the subset of testing.TB that rapid.T also implements.
type tb interface {
	Helper()
	Fatalf(format string, args ...any)
	Context() context.Context
}

type fixture struct {
	t       *testing.T
	harness harness
	keys    *refreshtest.Keys
	hooks   *hooks
	store   *refresh.Store

	mu     sync.Mutex
	events []refresh.Event // emitted since the last call to takeEvents
}

func newFixture(t *testing.T, h harness) *fixture {
	t.Helper()
	f := &fixture{t: t, harness: h, keys: refreshtest.NewKeys(), hooks: &hooks{}}
	h.Redis.AddHook(f.hooks)
	f.configure(func(*refresh.Config) {})
	return f
}

func (f *fixture) configure(change func(*refresh.Config)) {
	c := refresh.Config{
		Redis: f.harness.Redis, Keys: f.keys, Grace: longTime, Idle: 24 * time.Hour, Absolute: 72 * time.Hour,
		TombstoneTTL: time.Hour, Timeout: 10 * time.Second, Now: f.harness.Now,
		Logger: slog.New(slog.DiscardHandler),
		Events: func(e refresh.Event) {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.events = append(f.events, e)
		},
	}
	change(&c)
	f.store = refresh.New(c)
}

func (f *fixture) ctx() context.Context { return f.t.Context() }

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) serverNow() time.Time {
	f.t.Helper()
	now, err := f.harness.Redis.Time(f.ctx()).Result()
	if err != nil {
		f.t.Fatalf("reading the server time: %v", err)
	}
	return now
}

func (f *fixture) takeEvents() []refresh.EventKind {
	f.mu.Lock()
	defer f.mu.Unlock()
	kinds := make([]refresh.EventKind, len(f.events))
	for i, e := range f.events {
		kinds[i] = e.Kind
	}
	f.events = nil
	return kinds
}

func (f *fixture) wantEvents(want ...refresh.EventKind) {
	f.t.Helper()
	if got := f.takeEvents(); !slices.Equal(got, want) {
		f.t.Fatalf("got events %v, want %v", got, want)
	}
}

func (f *fixture) wantNoEvents() {
	f.t.Helper()
	f.wantEvents()
}

func newSession() refresh.Session {
	return refresh.Session{
		ClientID: client, Subject: subject, Scope: "profile", Audience: []string{"https://api.example.com"},
		Label: "Firefox on Linux", AuthTime: time.Unix(1_700_000_000, 0).UTC(),
	}
}

func (f *fixture) create() (string, refresh.Session) {
	f.t.Helper()
	return f.createAs(f.t, newSession())
}

func (f *fixture) createAs(t tb, session refresh.Session) (string, refresh.Session) {
	t.Helper()
	family := refresh.NewFamily()
	token, stored, err := f.store.Create(t.Context(), family, session)
	if err != nil {
		t.Fatalf("creating a session: %v", err)
	}
	return token, stored
}

func (f *fixture) refresh(token string) (string, refresh.Session, error) {
	return f.refreshAs(f.t.Context(), token, client)
}

func (f *fixture) refreshAs(ctx context.Context, token, clientID string) (string, refresh.Session, error) {
	a, err := f.store.Check(ctx, token, clientID, "")
	if err != nil {
		return "", refresh.Session{}, err
	}
	return f.store.Commit(ctx, a)
}

func (f *fixture) mustCheck(token string) *refresh.Attempt {
	f.t.Helper()
	a, err := f.store.Check(f.ctx(), token, client, "")
	if err != nil {
		f.t.Fatalf("checking: %v", err)
	}
	return a
}

func (f *fixture) mustRefresh(token string) (string, refresh.Session) {
	f.t.Helper()
	next, session, err := f.refresh(token)
	if err != nil {
		f.t.Fatalf("refreshing: %v", err)
	}
	return next, session
}

// createGenerations creates a session and refreshes it until it has n tokens. It returns
// the tokens, oldest first.
func (f *fixture) createGenerations(n int) ([]string, refresh.Session) {
	f.t.Helper()
	token, session := f.create()
	tokens := []string{token}
	for len(tokens) < n {
		token, session = f.mustRefresh(token)
		tokens = append(tokens, token)
	}
	return tokens, session
}

func (f *fixture) wantCause(err error, cause refresh.Cause) {
	f.t.Helper()
	if !errors.Is(err, refresh.ErrInvalid) || causeOf(err) != cause {
		f.t.Fatalf("got error %v, want ErrInvalid with cause %s", err, cause)
	}
	isReuse := errors.Is(err, refresh.ErrReuse)
	wantReuse := cause == refresh.CauseReuse
	if isReuse != wantReuse {
		f.t.Fatalf("errors.Is(%v, ErrReuse) = %v, want %v", err, isReuse, wantReuse)
	}
}

func causeOf(err error) refresh.Cause {
	if rejection, ok := errors.AsType[*refresh.RejectionError](err); ok {
		return rejection.Cause
	}
	return ""
}

func (f *fixture) wantRejected(token string, cause refresh.Cause) {
	f.t.Helper()
	_, _, err := f.refresh(token)
	f.wantCause(err, cause)
}

func (f *fixture) wantUnavailable(err error) {
	f.t.Helper()
	if !errors.Is(err, refresh.ErrUnavailable) || errors.Is(err, refresh.ErrInvalid) {
		f.t.Fatalf("got error %v, want ErrUnavailable", err)
	}
}

// wantActive checks that the session's access tokens are accepted. Like wantInactive, it
// assumes that the session has the default subject and client.
func (f *fixture) wantActive(sid string) {
	f.t.Helper()
	f.wantAccepted(refresh.AccessToken{SID: sid, Subject: subject, ClientID: client})
}

func (f *fixture) wantInactive(sid string) {
	f.t.Helper()
	f.wantDenied(refresh.AccessToken{SID: sid, Subject: subject, ClientID: client})
}

func (f *fixture) wantAccepted(t refresh.AccessToken) {
	f.t.Helper()
	if denied, err := f.store.Denied(f.ctx(), t); err != nil || denied {
		f.t.Fatalf("Denied = %v, %v; want false", denied, err)
	}
}

func (f *fixture) wantDenied(t refresh.AccessToken) {
	f.t.Helper()
	if denied, err := f.store.Denied(f.ctx(), t); err != nil || !denied {
		f.t.Fatalf("Denied = %v, %v; want true", denied, err)
	}
}

func recordKey(sid string) string { return "signet:s:" + sid }

func (f *fixture) readRecord(t tb, sid string) string {
	t.Helper()
	text, err := f.harness.Redis.Get(t.Context(), recordKey(sid)).Result()
	if err != nil {
		t.Fatalf("reading the record: %v", err)
	}
	return text
}

// writeRecord overwrites a record, to simulate a failover or tampering.
func (f *fixture) writeRecord(t tb, sid, record string) {
	t.Helper()
	if err := f.harness.Redis.Set(t.Context(), recordKey(sid), record, longTime).Err(); err != nil {
		t.Fatalf("writing the record: %v", err)
	}
}

// hooks is a go-redis hook that observes and intercepts every command.
type hooks struct {
	mu         sync.Mutex
	commands   int
	handler    interceptor            // optional; handles single commands
	shouldFail func(redis.Cmder) bool // optional; a pipeline fails if any command matches
}

// An interceptor handles a command, optionally calling next to send it. The error that it
// returns is passed to the store.
type interceptor func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error

func (h *hooks) count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.commands
}

// intercept passes each protocol.lua call with the given mode ("check", "commit" or "end")
// to handle, until stopIntercepting is called. An empty mode matches every script.
func (h *hooks) intercept(mode string, handle interceptor) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.handler = func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
		isScript := cmd.Name() == "evalsha" || cmd.Name() == "eval"
		modeMatches := mode == "" || modeOf(cmd) == mode
		if isScript && modeMatches {
			return handle(ctx, cmd, next)
		}
		return next(ctx, cmd)
	}
}

func (h *hooks) stopIntercepting() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.handler = nil
}

func (h *hooks) failPipelines(shouldFail func(redis.Cmder) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.shouldFail = shouldFail
}

func (*hooks) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h *hooks) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		h.mu.Lock()
		h.commands++
		handler := h.handler
		h.mu.Unlock()
		if handler == nil {
			return next(ctx, cmd)
		}
		return handler(ctx, cmd, next)
	}
}

func (h *hooks) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		h.mu.Lock()
		h.commands += len(cmds)
		shouldFail := h.shouldFail
		h.mu.Unlock()
		if shouldFail != nil && slices.ContainsFunc(cmds, shouldFail) {
			for _, cmd := range cmds {
				cmd.SetErr(context.DeadlineExceeded)
			}
			return context.DeadlineExceeded
		}
		return next(ctx, cmds)
	}
}

// loseResponse sends cmd and drops its response. A NOSCRIPT error is not dropped, because
// the script has not run and the client must resend it.
func loseResponse(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
	if err := next(ctx, cmd); redis.HasErrorPrefix(err, "NOSCRIPT") {
		return err
	}
	cmd.SetErr(io.EOF)
	return io.EOF
}

func loseFirstResponse(calls *atomic.Int32) interceptor {
	return func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
		if calls.Add(1) == 1 {
			return loseResponse(ctx, cmd, next)
		}
		return next(ctx, cmd)
	}
}

// sendTwice duplicates cmd, as a proxy might.
func sendTwice(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
	if err := next(ctx, cmd); err != nil {
		return err
	}
	return next(ctx, cmd)
}
