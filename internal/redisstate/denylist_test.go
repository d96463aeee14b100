package redisstate_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"signet/internal/redisstate"
	"signet/testutil/redistest"
)

// TestDenylist denies tokens for different lengths of time, and checks how long Redis keeps each denial.
func TestDenylist(t *testing.T) {
	t.Parallel()
	const endless = -1 // what PTTL answers for a key without an end
	eachServer(t, func(t *testing.T, client redis.UniversalClient, wait func(time.Duration)) {
		list := stateOf(client).Denied
		deny := func(id string, life time.Duration) {
			t.Helper()
			if err := list.Deny(t.Context(), id, life); err != nil {
				t.Fatal(err)
			}
		}
		requireDenied := func(id string, want bool) {
			t.Helper()
			if got, err := list.Denied(t.Context(), id); err != nil || got != want {
				t.Fatalf("denied: %t, %v; want %t", got, err, want)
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
				t.Fatalf("denied for another %v, want %v", left, want)
			}
		}

		id := uniqueName(t)
		requireDenied(id, false)
		deny(id, -time.Second) // an expired token needs no denial
		deny(id, 0)
		requireDenied(id, false)
		deny(id, time.Minute)
		requireDenied(id, true)
		requireTimeLeft(id, time.Minute)
		deny(id, time.Second) // does not shorten the denial
		requireTimeLeft(id, time.Minute)
		deny(id, time.Hour)
		requireTimeLeft(id, time.Hour)

		// An operator has denied the token without an end. That must not change.
		if err := client.Set(t.Context(), "signet:jti:"+id, "1", 0).Err(); err != nil {
			t.Fatal(err)
		}
		deny(id, time.Minute)
		if left := timeLeft(id); left != endless {
			t.Fatalf("a denial without an end ends in %v", left)
		}

		short := id + "-short"
		deny(short, 2*time.Second)
		requireDenied(short, true)
		wait(2*time.Second + 50*time.Millisecond)
		requireDenied(short, false)

		// Less than a millisecond is rounded up: Redis refuses an expiry of 0. The denial may have ended
		// when PTTL asks for it, and PTTL then answers a negative number.
		shortest := id + "-shortest"
		deny(shortest, time.Nanosecond)
		if left := timeLeft(shortest); left > time.Millisecond {
			t.Fatalf("denied for another %v, want 1ms or less", left)
		}
	})
}

// TestDenylistClocks denies a token while Redis' clock is far ahead or behind. The denial must last as long
// as with the right clock.
func TestDenylistClocks(t *testing.T) {
	t.Parallel()
	for name, off := range map[string]time.Duration{"ahead": 1000 * time.Hour, "behind": -1000 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := miniredis.RunT(t)
			server.SetTime(time.Now().Add(off))
			list := stateOf(open(t, redisstate.Config{Addresses: []string{server.Addr()}})).Denied
			if err := list.Deny(t.Context(), "x", 5*time.Minute); err != nil {
				t.Fatal(err)
			}
			if denied, err := list.Denied(t.Context(), "x"); err != nil || !denied {
				t.Fatalf("denied: %t, %v, want true", denied, err)
			}
			if left := server.TTL("signet:jti:x"); left != 5*time.Minute {
				t.Errorf("denied for %v, want 5m", left)
			}
		})
	}
}

// TestDenylistUnanswered calls Denied for a caller that has hung up, and for a server that does not answer.
// The result must be an error, because a no would let revoked tokens pass.
func TestDenylistUnanswered(t *testing.T) {
	t.Parallel()
	server := redistest.StartProcess(t)
	list := stateOf(open(t, redisstate.Config{Addresses: []string{server.Addr}})).Denied
	if denied, err := list.Denied(t.Context(), "jti"); err != nil || denied {
		t.Fatalf("denied: %t, %v, want false", denied, err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if denied, err := list.Denied(ended, "jti"); !errors.Is(err, redisstate.ErrUnavailable) {
		t.Errorf("a caller that has hung up: denied: %t, %v, want ErrUnavailable", denied, err)
	}
	server.Halt(t)
	var callers sync.WaitGroup
	for range 20 { // so many that some of them share a round trip
		callers.Go(func() {
			if denied, err := list.Denied(t.Context(), "jti"); !errors.Is(err, redisstate.ErrUnavailable) {
				t.Errorf("a server that does not answer: denied: %t, %v, want ErrUnavailable", denied, err)
			}
		})
	}
	callers.Wait()
}

// TestUseOnce marks the id of a client's assertion as used. An assertion is valid only once, so only the first
// caller may be told that it was first. After the mark has expired, or after the first caller has removed it,
// the next caller is the first again.
func TestUseOnce(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, client redis.UniversalClient, wait func(time.Duration)) {
		list := stateOf(client).Denied
		id := uniqueName(t)
		useAndExpect := func(wantFirst bool) (release func()) {
			t.Helper()
			first, release, err := list.UseOnce(t.Context(), id, time.Second)
			if err != nil || first != wantFirst {
				t.Errorf("first: %t, %v; want %t", first, err, wantFirst)
			}
			return release
		}
		useAndExpect(true)
		useAndExpect(false)
		wait(2 * time.Second) // the mark lasts for one second
		release := useAndExpect(true)
		release()
		useAndExpect(true)
		useAndExpect(false)
	})
}
