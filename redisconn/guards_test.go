package redisconn_test

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"signet/redisconn"
)

// sentinelsNaming starts one Sentinel for each of the primaries' addresses.
func sentinelsNaming(t *testing.T, primaries ...string) ([]cutOffSentinel, redisconn.Config) {
	t.Helper()
	config := redisconn.Config{MasterName: "main", Timeout: time.Minute, Logger: slog.New(slog.DiscardHandler)}
	sentinels := make([]cutOffSentinel, len(primaries))
	for i, primary := range primaries {
		s := &sentinels[i]
		s.primary.Store(primary)
		s.peers.Store(&[]*cutOffSentinel{})
		config.Addresses = append(config.Addresses, s.listen(t))
	}
	return sentinels, config
}

// A failover closes only the connections that are open. One that is still being established
// must not go on to read the former primary, which lacks later revocations.
func TestFailoverDuringDial(t *testing.T) {
	t.Parallel()
	old, next := startNamed(t, "old").Addr(), startNamed(t, "next").Addr()
	sentinels, config := sentinelsNaming(t, old)
	var client redisconn.Client
	var moved atomic.Bool
	config.SetDialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == old && !moved.Swap(true) {
			sentinels[0].primary.Store(next)
			client.Ping(ctx) // the second dial learns of the failover
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	})
	client = open(t, config)
	name, err := client.Get(t.Context(), "name").Result()
	if name != "next" && (err == nil || !strings.Contains(err.Error(), "the primary moved")) {
		t.Errorf("got server %q and error %v, want the new primary or an error about the move", name, err)
	}
}

func TestTiedSentinelsAtStartup(t *testing.T) {
	t.Parallel()
	_, config := sentinelsNaming(t, miniredis.RunT(t).Addr(), miniredis.RunT(t).Addr())
	err := open(t, config).Ping(t.Context()).Err()
	if got := redisconn.DescribeFault(err); got != "has Sentinels that disagree about the primary" {
		t.Errorf("got fault %q for error %v, want disagreement", got, err)
	}
}

func TestDescribeWriteFault(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	client := open(t, redisconn.Config{Addresses: []string{server.Addr()}, Timeout: time.Minute})
	for reply, want := range map[string]string{
		"":                                    "",
		"OOM command not allowed":             "is out of memory",
		"NOREPLICAS Not enough good replicas": "has too few replicas",
	} {
		server.SetError(reply)
		if got := redisconn.DescribeFault(client.Set(t.Context(), "key", 1, 0).Err()); got != want {
			t.Errorf("%q: got %q, want %q", reply, got, want)
		}
	}
}
