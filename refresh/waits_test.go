package refresh_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/reqtrace"
	"signet/redisstate"
	"signet/refresh"
	"signet/refresh/refreshtest"
	"signet/testutil/redistest"
)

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
		if sign, got := trace.Waits(); sign != 0 || got < least || got > most {
			t.Errorf("%s: waited %v for Vault and %v for Redis, want only %v to %v for Redis", name, sign, got, least, most)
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
