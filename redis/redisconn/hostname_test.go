package redisconn_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
	"signet/testutil"
	"signet/testutil/redistest"
)

// startNamed starts a server that [serverName] recognizes.
func startNamed(t *testing.T, name string) *miniredis.Miniredis {
	t.Helper()
	server := miniredis.RunT(t)
	if err := server.Set("name", name); err != nil {
		t.Fatal(err)
	}
	return server
}

// serverName returns the name of the server that both single commands and pipelines reach,
// or "".
func serverName(t *testing.T, client redisconn.Client) string {
	t.Helper()
	pipe := client.Pipeline()
	pipelined := pipe.Get(t.Context(), "name")
	_, _ = pipe.Exec(t.Context())
	if client.Get(t.Context(), "name").Val() != pipelined.Val() {
		return ""
	}
	return pipelined.Val()
}

// A hostname leads to an address that a test can change.
type hostname struct {
	target  atomic.Value // an address, or "" if DNS is unavailable
	lookups atomic.Int64
}

func (h *hostname) open(t *testing.T, target string, poll time.Duration) redisconn.Client {
	t.Helper()
	h.target.Store(target)
	config := redisconn.Config{Addresses: []string{"redis.invalid:6379"}}
	config.SetPollInterval(poll)
	config.SetDialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
		h.lookups.Add(1)
		if target, _ := h.target.Load().(string); target != "" {
			return new(net.Dialer).DialContext(ctx, network, target)
		}
		return nil, &net.DNSError{Err: "server misbehaving"}
	})
	return open(t, config)
}

func TestFollowsHostname(t *testing.T) {
	t.Parallel()
	old, next, locked := startNamed(t, "old"), startNamed(t, "next"), startNamed(t, "locked")
	locked.RequireAuth("another password")
	var name hostname
	client := name.open(t, old.Addr(), 5*time.Millisecond)
	serverName(t, client)
	for _, target := range []string{old.Addr(), "", locked.Addr(), ""} {
		name.target.Store(target)
		want := name.lookups.Load() + 3
		testutil.PollUntil(t, time.Minute, "the name is resolved again", func() bool { return name.lookups.Load() >= want })
	}
	if got := serverName(t, client); got != "old" {
		t.Fatalf("the client uses %q, want it to keep its connections until a new one works", got)
	}
	name.target.Store(next.Addr())
	testutil.PollUntil(t, time.Minute, "the client follows the name", func() bool { return serverName(t, client) == "next" })
}

func TestReadOnlyDropsEveryConnection(t *testing.T) {
	t.Parallel()
	for kind, write := range map[string]func(context.Context, redisconn.Client) error{
		"script": func(ctx context.Context, c redisconn.Client) error {
			return c.Eval(ctx, "return redis.call('SET', KEYS[1], '1')", []string{"k"}).Err()
		},
		"pipeline": func(ctx context.Context, c redisconn.Client) error {
			pipe := c.Pipeline()
			pipe.Get(ctx, "missing")
			set := pipe.Set(ctx, "k", 1, 0)
			_, _ = pipe.Exec(ctx)
			return set.Err()
		},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			demoted := redistest.StartProcess(t, "--replicaof", "127.0.0.1 "+testutil.FreePort(t))
			next := startNamed(t, "next")
			rejected := func() (*hostname, redisconn.Client) {
				name := new(hostname)
				client := name.open(t, demoted.Addr, time.Hour)
				serverName(t, client)
				if err := write(t.Context(), client); !redis.IsReadOnlyError(err) {
					t.Fatalf("got %v, want READONLY", err)
				}
				return name, client
			}
			name, client := rejected()
			name.target.Store(next.Addr())
			if serverName(t, client) != "next" {
				t.Error("the client still reads from the former primary")
			}

			// This time, the client reconnects before the address changes.
			name, client = rejected()
			serverName(t, client)
			name.target.Store(next.Addr())
			testutil.PollUntil(t, time.Minute, "the client leaves the former primary", func() bool { return serverName(t, client) == "next" })
		})
	}
}
