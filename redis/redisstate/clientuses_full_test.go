package redisstate_test

import (
	"context"
	"testing"
	"time"

	"signet/redis/redisconn"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/redistest"
)

// A client's last use must be stored even when Redis is out of memory. The second iteration
// overwrites the first iteration's entry, but must not change the time at which tracking
// began.
func TestClientUsesAreStoredWhenRedisIsFull(t *testing.T) {
	t.Parallel()
	address := redistest.Start(t, "--maxmemory", "1", "--maxmemory-policy", "noeviction")
	client := open(t, redisconn.Config{Addresses: []string{address}, Timeout: time.Minute})

	var trackingStart time.Time
	for _, from := range []string{"10.0.0.1", "10.0.0.2"} {
		uses := stateOf(client).ClientUses
		uses.Record("job", "secret", from)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- uses.Run(ctx) }()
		testutil.PollUntil(t, time.Minute, "the use is stored", func() bool { return lastUse(t, uses, "job").From == from })
		cancel()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		_, since, err := uses.Read(t.Context(), nil)
		if trackingStart.IsZero() {
			trackingStart = since
		}
		if err != nil {
			t.Fatal(err)
		}

		if since.IsZero() {
			t.Error("the tracking start is zero")
		}
		expect.Equal(t, "tracking start", since, trackingStart)
	}
}

func TestClientUsesTrackingPeriodIsCappedByTTL(t *testing.T) {
	t.Parallel()
	client := open(t, redisconn.Config{Addresses: []string{redistest.Start(t)}, Timeout: time.Minute})
	client.Set(t.Context(), "signet:seen:clients-since", time.Now().AddDate(-5, 0, 0).UnixMilli(), 0)
	_, since, err := stateOf(client).ClientUses.Read(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if since.Before(time.Now().AddDate(-3, 0, 0)) || since.After(time.Now().AddDate(-2, 0, 0)) {
		t.Errorf("tracking start = %v, want about two years ago", since)
	}
}
