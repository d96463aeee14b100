package redisstate_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
	"signet/redis/redisstate"
	"signet/refresh"
	"signet/refresh/refreshtest"
	"signet/testutil"
	"signet/testutil/redistest"
)

// isDenied looks up jti in the denylist with the given prefix, as token verification does.
func isDenied(ctx context.Context, client redis.UniversalClient, prefix, jti string) (bool, error) {
	store := refreshtest.New(refresh.Config{Redis: client, Prefix: prefix, Timeout: 10 * time.Second})
	return store.Denied(ctx, refresh.AccessToken{ID: jti, Subject: "user:alice", ClientID: "login"})
}

func TestDenylist(t *testing.T) {
	t.Parallel()
	const noExpiry = -1 // PTTL of a key that never expires
	eachServer(t, func(t *testing.T, client redis.UniversalClient) {
		list := stateOf(client).Denied
		deny := func(id string, ttl time.Duration) {
			t.Helper()
			if err := list.Deny(t.Context(), id, ttl); err != nil {
				t.Fatal(err)
			}
		}
		requireDenied := func(id string, want bool) {
			t.Helper()
			if got, err := isDenied(t.Context(), client, "", id); err != nil || got != want {
				t.Fatalf("Denied = %t, %v; want %t", got, err, want)
			}
		}
		timeLeft := func(id string) time.Duration {
			t.Helper()
			left, err := client.PTTL(t.Context(), "signet:jti:"+id).Result()
			if err != nil {
				t.Fatal(err)
			}
			return left
		}
		requireTimeLeft := func(id string, want time.Duration) {
			t.Helper()
			if left := timeLeft(id); left > want || left < want-20*time.Second { // the machine may be busy
				t.Fatalf("got TTL %v, want %v", left, want)
			}
		}

		id := uniqueName(t)
		requireDenied(id, false)
		deny(id, -time.Second) // already expired
		deny(id, 0)
		requireDenied(id, false)
		deny(id, time.Minute)
		requireDenied(id, true)
		requireTimeLeft(id, time.Minute)
		deny(id, time.Second) // must not shorten the TTL
		requireTimeLeft(id, time.Minute)
		deny(id, time.Hour)
		requireTimeLeft(id, time.Hour)

		// A permanent entry added by an operator must stay permanent.
		if err := client.Set(t.Context(), "signet:jti:"+id, "1", 0).Err(); err != nil {
			t.Fatal(err)
		}
		deny(id, time.Minute)
		if left := timeLeft(id); left != noExpiry {
			t.Fatalf("permanent entry has TTL %v, want none", left)
		}

		shortLivedID := id + "-short"
		deny(shortLivedID, time.Minute)
		requireDenied(shortLivedID, true)
		age(t, client, "signet:jti:"+shortLivedID, time.Minute)
		requireDenied(shortLivedID, false)

		// Redis rejects a TTL of 0, so sub-millisecond TTLs are rounded up. The entry may
		// have expired already, in which case PTTL is negative and the check still passes.
		subMillisecondID := id + "-shortest"
		deny(subMillisecondID, time.Nanosecond)
		if left := timeLeft(subMillisecondID); left > time.Millisecond {
			t.Fatalf("got TTL %v, want at most 1ms", left)
		}
	})
}

// Clock skew must not affect how long an entry lasts.
func TestDenylistClockSkew(t *testing.T) {
	t.Parallel()
	for name, skew := range map[string]time.Duration{"ahead": 1000 * time.Hour, "behind": -1000 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := miniredis.RunT(t)
			server.SetTime(time.Now().Add(skew))
			client := open(t, redisconn.Config{Addresses: []string{server.Addr()}, Timeout: 10 * time.Second})
			if err := stateOf(client).Denied.Deny(t.Context(), "x", 5*time.Minute); err != nil {
				t.Fatal(err)
			}
			if denied, err := isDenied(t.Context(), client, "", "x"); err != nil || !denied {
				t.Fatalf("Denied = %t, %v, want true", denied, err)
			}
			if left := server.TTL("signet:jti:x"); left != 5*time.Minute {
				t.Errorf("got TTL %v, want 5m", left)
			}
		})
	}
}

// Denied must return an error if the context is canceled or the server is unresponsive,
// because returning false would let revoked tokens through.
func TestDenylistFailsClosed(t *testing.T) {
	t.Parallel()
	server := redistest.StartProcess(t)
	store := refreshtest.New(refresh.Config{Redis: open(t, redisconn.Config{Addresses: []string{server.Addr}, Timeout: time.Second})})
	token := refresh.AccessToken{ID: "jti", Subject: "user:alice", ClientID: "login"}
	testutil.PollUntil(t, time.Minute, "the token is accepted", func() bool {
		denied, err := store.Denied(t.Context(), token)
		return err == nil && !denied
	})
	canceledCtx, cancel := context.WithCancel(t.Context())
	cancel()
	if denied, err := store.Denied(canceledCtx, token); !errors.Is(err, refresh.ErrUnavailable) {
		t.Errorf("canceled context: Denied = %t, %v, want ErrUnavailable", denied, err)
	}
	server.Suspend(t)
	var callers sync.WaitGroup
	for range 20 { // enough callers that some share a round trip
		callers.Go(func() {
			if denied, err := store.Denied(t.Context(), token); !errors.Is(err, refresh.ErrUnavailable) {
				t.Errorf("unresponsive server: Denied = %t, %v, want ErrUnavailable", denied, err)
			}
		})
	}
	callers.Wait()
}

// UseOnce stores a marker on an ID's first use. The ID cannot be used again until that
// marker expires or is released.
func TestUseOnce(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, client redis.UniversalClient) {
		list := stateOf(client).Denied
		id := uniqueName(t)
		checkUse := func(wantFirst bool) (release func()) {
			t.Helper()
			first, release, err := list.UseOnce(t.Context(), id, time.Minute)
			if err != nil || first != wantFirst {
				t.Errorf("UseOnce = %t, %v; want %t", first, err, wantFirst)
			}
			return release
		}
		checkUse(true)
		checkUse(false)
		age(t, client, "signet:jti:"+id, time.Minute)
		release := checkUse(true)
		release()
		checkUse(true)
		checkUse(false)
	})
}

func TestUseOnceWhenRedisIsFull(t *testing.T) {
	t.Parallel()
	client := redistest.Open(t, redisconn.Config{Addresses: []string{redistest.Start(t, "--maxmemory", "1")}, Timeout: time.Minute})
	list := redisstate.New(redisstate.StateConfig{Redis: client}).Denied
	for _, want := range []bool{true, false} {
		if first, _, err := list.UseOnce(t.Context(), "assertion", time.Hour); first != want || err != nil {
			t.Errorf("UseOnce = %t, %v, want %t", first, err, want)
		}
	}
}
