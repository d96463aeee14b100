package refresh_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/redis/go-redis/v9"

	"signet/internal/reqtrace"
	"signet/redis/redisstate"
	"signet/refresh"
	"signet/refresh/refreshtest"
	"signet/testutil/expect"
	"signet/testutil/redistest"
)

// measuredResults returns the result labels of the metric on which SignetRedisAway fires.
func measuredResults(t *testing.T, registry *prometheus.Registry) (results []string) {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range families {
		if family.GetName() == "signet_refresh_duration_seconds" {
			for _, m := range family.GetMetric() {
				results = append(results, m.GetLabel()[1].GetValue())
			}
		}
	}
	return results
}

func TestOnlySlowCancellationIsUnavailable(t *testing.T) {
	t.Parallel()
	client := dial(t, redistest.Start(t))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for want, elapsed := range map[string]time.Duration{"canceled": 99 * time.Millisecond, "unavailable": 100 * time.Millisecond} {
		t.Run(want, func(t *testing.T) {
			registry, now := prometheus.NewRegistry(), time.Now()
			store := refreshtest.New(refresh.Config{Redis: client, Keys: refreshtest.NewKeys(), Registerer: registry, Now: func() time.Time {
				now = now.Add(elapsed)
				return now
			}})
			_, _, err := createFor(ctx, store, "user:alice")
			if got := measuredResults(t, registry); !errors.Is(err, refresh.ErrUnavailable) || !slices.Equal(got, []string{want}) {
				t.Errorf("got %v with the results %q", err, got)
			}
		})
	}
}

// A frozen node that uses TLS never completes a connection, and neither does one behind a
// network partition. It must be reported however impatient the callers are.
func TestSilentClusterNodeOutlastsCaller(t *testing.T) {
	t.Parallel()
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	client := redis.NewClusterClient(&redis.ClusterOptions{
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: "redis.test:6379"}}}}, nil
		},
		Dialer: func(ctx context.Context, _, _ string) (net.Conn, error) {
			hangUp()
			<-ctx.Done()
			return nil, ctx.Err()
		},
		ContextTimeoutEnabled: true,
	})
	t.Cleanup(func() { _ = client.Close() })
	registry := prometheus.NewRegistry()
	store := refreshtest.New(refresh.Config{
		Redis:      client,
		Keys:       refreshtest.NewKeys(),
		Timeout:    50 * time.Millisecond,
		Registerer: registry,
		Now:        func() time.Time { return time.Time{} },
	})
	trace := reqtrace.New(ctx, time.Now())
	_, _, err := createFor(trace, store, "user:alice")
	if got := measuredResults(t, registry); !slices.Equal(got, []string{"unavailable"}) {
		t.Errorf("got %v with the results %q, want unavailable", err, got)
	}
	hangUp()
	if _, _, err := createFor(trace, store, "user:alice"); !errors.Is(err, context.Canceled) {
		t.Errorf("a call after the hang-up: got %v, want it to be canceled", err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	store = refreshtest.New(refresh.Config{Redis: client, Keys: refreshtest.NewKeys(), Timeout: time.Hour})
	store.WrapPipelined(func(p refresh.Pipelined) refresh.Pipelined {
		return processSpy{p, func(ctx context.Context) {
			if deadline, _ := ctx.Deadline(); time.Until(deadline) > time.Minute {
				t.Fatal("the call ignores the request's deadline")
			}
		}}
	})
	if _, err := store.Denied(reqtrace.New(ctx, time.Now()), refresh.AccessToken{ID: "t1"}); !errors.Is(err, refresh.ErrUnavailable) {
		t.Errorf("got %v, want ErrUnavailable", err)
	}
}

// A processSpy reports the context of each call to Process.
type processSpy struct {
	refresh.Pipelined

	report func(context.Context)
}

func (s processSpy) Process(ctx context.Context, cmds ...redis.Cmder) error {
	s.report(ctx)
	return s.Pipelined.Process(ctx, cmds...)
}

func TestBackgroundReadCountsOnlyWhenAwaited(t *testing.T) {
	t.Parallel()
	keys := refreshtest.NewKeys()
	store := refreshtest.New(refresh.Config{Redis: dial(t, redistest.Start(t)), Keys: keys})
	token, _ := mustCreate(t, store)
	traces := make(chan *reqtrace.Trace)
	store.WrapPipelined(func(p refresh.Pipelined) refresh.Pipelined {
		return processSpy{p, func(ctx context.Context) { traces <- reqtrace.From(ctx) }}
	})
	trace := reqtrace.New(t.Context(), time.Now())
	attempt, err := store.Check(trace, token, "login", "")
	if err != nil {
		t.Fatal(err)
	}

	_, checked := trace.Waits()
	if <-traces == trace {
		t.Error("the background read adds to the request's wait")
	}

	keys.SetDown(true) // stops Commit once it has the read's result
	_, _, err = store.Commit(trace, attempt)
	if err == nil {
		t.Error("Commit succeeded without the MAC keys")
	}
	if checked <= 0 {
		t.Errorf("waited %v for Check, want more than 0", checked)
	}
	if _, committed := trace.Waits(); committed <= checked {
		t.Errorf("waited %v in all, want more than the %v for Check", committed, checked)
	}
}

// A lateHangUp is a context that is canceled right after it is first checked.
type lateHangUp struct {
	context.Context //nolint:containedctx // the parent of this context

	cancel context.CancelFunc
}

func (c lateHangUp) Err() error {
	defer c.cancel()
	return c.Context.Err()
}

func TestHangUpBeforeRotationKeepsToken(t *testing.T) {
	t.Parallel()
	store := refreshtest.New(refresh.Config{Redis: dial(t, redistest.Start(t)), Keys: refreshtest.NewKeys(), Timeout: time.Minute})
	token, _ := mustCreate(t, store)
	attempt, err := store.Check(t.Context(), token, "login", "")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if _, _, err := store.Commit(lateHangUp{ctx, cancel}, attempt); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the commit to be canceled", err)
	}
	if _, err := refreshOnce(t, store, token); err != nil {
		t.Errorf("the token was consumed: %v", err)
	}
}

// A latencyHook delays each round trip to Redis, and adds up the delays.
type latencyHook struct{ total atomic.Int64 }

func (h *latencyHook) delay() {
	start := time.Now()
	time.Sleep(50 * time.Millisecond)
	h.total.Add(int64(time.Since(start)))
}

func (*latencyHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h *latencyHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		h.delay()
		return next(ctx, cmd)
	}
}

func (h *latencyHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		h.delay()
		return next(ctx, cmds)
	}
}

func TestEachRoundTripCountsOnceAsRedisWait(t *testing.T) {
	t.Parallel()
	client, latency := dial(t, redistest.Start(t)), new(latencyHook)
	client.AddHook(latency)
	store := refreshtest.New(refresh.Config{Redis: client, Keys: refreshtest.NewKeys(), Timeout: time.Minute})
	denylist := redisstate.New(redisstate.StateConfig{Redis: client}).Denied
	alice := refresh.Owner{Subject: "user:alice"}
	_, session := mustCreate(t, store)
	mustCreate(t, store) // for RevokeAll

	check := func(name string, call func(context.Context) error) {
		t.Helper()
		latency.total.Store(0)
		trace := reqtrace.New(t.Context(), time.Now())
		if err := call(trace); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		least, most := time.Duration(latency.total.Load()), time.Since(trace.Started)
		sign, got := trace.Waits()
		expect.Equal(t, name+": wait for Vault", sign, 0)
		if got < least || got > most {
			t.Errorf("%s: waited %v for Redis, want %v to %v", name, got, least, most)
		}
	}
	check("List", func(ctx context.Context) error {
		_, _, err := store.List(ctx, refresh.ListRequest{Owner: alice})
		return err
	})
	check("Denied", func(ctx context.Context) error {
		_, err := store.Denied(ctx, refresh.AccessToken{ID: "t1", SID: session.SID, Subject: alice.Subject, ClientID: "login"})
		return err
	})
	check("Revoke", func(ctx context.Context) error {
		_, err := store.Revoke(ctx, session.SID, alice)
		return err
	})
	check("RevokeAll", func(ctx context.Context) error {
		_, _, err := store.RevokeAll(ctx, alice)
		return err
	})
	check("Deny", func(ctx context.Context) error { return denylist.Deny(ctx, "t1", time.Minute) })
	useOnce := func(ctx context.Context) error {
		_, _, err := denylist.UseOnce(ctx, "assertion", time.Minute)
		return err
	}
	check("UseOnce", useOnce)
	if err := client.ConfigSet(t.Context(), "maxmemory", "1").Err(); err != nil {
		t.Fatal(err)
	}
	check("UseOnce while Redis is full", useOnce)
}
