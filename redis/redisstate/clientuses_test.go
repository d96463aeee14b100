package redisstate_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
	"signet/redis/redisstate"
	"signet/testutil"
	"signet/testutil/expect"
)

// storeUses triggers the final flush that Run performs at shutdown.
func storeUses(t *testing.T, uses *redisstate.ClientUses) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := uses.Run(ctx); err != nil {
		t.Fatal(err)
	}
}

func lastUse(t *testing.T, uses *redisstate.ClientUses, client string) redisstate.ClientUse {
	t.Helper()
	credential := redisstate.ClientCredential{Client: client, Credential: "secret"}
	all, _, err := uses.Read(t.Context(), []redisstate.ClientCredential{credential})
	if err != nil {
		t.Fatal(err)
	}
	return all[credential]
}

// A credential's most recent use must be kept regardless of the order in which replicas
// flush. A flush must also overwrite an invalid stored value.
func TestClientUsesKeepLatest(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, client redis.UniversalClient) {
		for _, initial := range []string{"1000 10.0.0.9", "nonsense", "999999999999999999 10.0.0.9"} {
			id := uniqueName(t)
			key := "signet:seen:client:" + id + " secret"
			client.Set(t.Context(), key, initial, 0)

			a, b := stateOf(client).ClientUses, stateOf(client).ClientUses
			if use := lastUse(t, a, id); use.At.Year() > 1970 {
				t.Errorf("%q was parsed as %v", initial, use)
			}

			a.Record(id, "secret", "10.0.0.1")
			recorded := time.Now()
			testutil.PollUntil(t, time.Minute, "the clock has advanced", func() bool { return time.Since(recorded) > time.Millisecond })
			b.Record(id, "secret", "10.0.0.2")
			storeUses(t, b)
			storeUses(t, a)

			if use := lastUse(t, a, id); use.From != "10.0.0.2" || use.At.Before(recorded) {
				t.Errorf("initial value %q: got %v, want the use from 10.0.0.2", initial, use)
			}
			if ttl := client.PTTL(t.Context(), key).Val(); ttl <= 0 {
				t.Errorf("got TTL %v, want a positive TTL", ttl)
			}
		}
	})
}

// A use of a credential during an outage must be flushed afterward, even if the pending
// records do not fit in one batch. A second use of a credential must not be flushed in the
// same minute as the first.
func TestClientUsesThrottleWrites(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	uses := stateOf(open(t, redisconn.Config{Addresses: []string{server.Addr()}, Timeout: time.Minute})).ClientUses
	var all []redisstate.ClientCredential
	for n := range 501 {
		all = append(all, redisstate.ClientCredential{Client: fmt.Sprint("c", n), Credential: "secret"})
		uses.Record(all[n].Client, "secret", "first")
	}
	server.SetError("ERR unavailable")
	storeUses(t, uses)
	if _, _, err := uses.Read(t.Context(), all); !errors.Is(err, redisstate.ErrUnavailable) {
		t.Errorf("during the outage: got %v, want ErrUnavailable", err)
	}
	server.SetError("")

	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() { stopped <- uses.Run(ctx) }()
	testutil.PollUntil(t, time.Minute, "all uses are stored", func() bool {
		stored, since, err := uses.Read(t.Context(), all)
		return err == nil && !since.IsZero() && len(stored) == len(all)
	})
	uses.Record("c0", "secret", "again")
	uses.Record("new", "secret", "first")
	testutil.PollUntil(t, time.Minute, "the first use of another client is stored", func() bool { return lastUse(t, uses, "new").From != "" })
	if from := lastUse(t, uses, "c0").From; from != "first" {
		t.Errorf("got source %q: the second use was flushed in the same minute as the first", from)
	}
	stop()
	if err := <-stopped; err != nil || lastUse(t, uses, "c0").From != "again" {
		t.Errorf("after shutdown: last use = %v, Run error = %v; want the second use and no error", lastUse(t, uses, "c0"), err)
	}
}

// sentUses takes the place of Redis, and notes each use that it is sent.
type sentUses struct {
	mu   sync.Mutex
	uses []string
	err  error
}

func (s *sentUses) DialHook(next redis.DialHook) redis.DialHook { return next }

func (s *sentUses) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(context.Context, redis.Cmder) error { return nil }
}

func (s *sentUses) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(_ context.Context, cmds []redis.Cmder) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if err := s.err; err != nil {
			s.err = nil
			return err
		}

		for _, cmd := range cmds {
			key, from := fmt.Sprint(cmd.Args()[3]), fmt.Sprint(cmd.Args()[5])
			client, _, _ := strings.Cut(strings.TrimPrefix(key, "signet:seen:client:"), " ")
			s.uses = append(s.uses, client+"@"+from)
		}
		return nil
	}
}

func (s *sentUses) failOnce() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = errOutage
}

// during returns the uses that are sent in the next d.
func (s *sentUses) during(d time.Duration) string {
	advance(d)
	s.mu.Lock()
	defer s.mu.Unlock()
	uses := slices.Sorted(slices.Values(s.uses))
	s.uses = nil
	return strings.Join(uses, " ")
}

func TestClientUsesAreSentAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sent, client := &sentUses{}, redis.NewClient(&redis.Options{})
		defer func() { _ = client.Close() }()
		client.AddHook(sent)
		uses := redisstate.New(redisstate.StateConfig{Redis: client, Logger: slog.New(slog.DiscardHandler)}).ClientUses

		uses.Remember([]string{"unused"})
		uses.Record("job", "secret", "a")
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = uses.Run(ctx) }) // it always returns nil
		expect.Equal(t, "the first minute", sent.during(59*time.Second), "job@a unused@")
		expect.Equal(t, "an idle minute", sent.during(time.Second), "job@a")

		uses.Record("job", "secret", "b")
		expect.Equal(t, "the second after a new use", sent.during(time.Second), "job@b")
		uses.Record("job", "secret", "c")
		expect.Equal(t, "a busy minute", sent.during(time.Minute), "job@c")

		sent.failOnce()
		uses.Record("web", "secret", "d")
		expect.Equal(t, "the second after a failure", sent.during(2*time.Second), "job@c web@d")

		stop()
		running.Wait()
		expect.Equal(t, "the shutdown", sent.during(0), "job@c web@d")

		advance(29 * 24 * time.Hour)
		uses.Record("web", "secret", "e")
		storeUses(t, uses)
		expect.Equal(t, "after 29 days", sent.during(24*time.Hour+time.Second), "job@c web@e")
		storeUses(t, uses)
		expect.Equal(t, "after 30 days", sent.during(0), "web@e")
	})
}

func TestClientUsesRememberClient(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, client redis.UniversalClient) {
		uses, id := stateOf(client).ClientUses, uniqueName(t)
		uses.Remember([]string{id})
		storeUses(t, uses)

		for id, want := range map[string]bool{id: true, id + "x": false} {
			if got, err := uses.Remembers(t.Context(), id); got != want || err != nil {
				t.Errorf("Remembers(%q) = %t, %v; want %t", id, got, err, want)
			}
		}
	})
}
