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
	"github.com/alicebob/miniredis/v2/server"

	"signet/redis/redisconn"
	"signet/testutil"
)

// A cutOffSentinel names whichever primary a test chooses. Real Sentinels would agree within
// seconds, because they share their views through the servers that they monitor.
type cutOffSentinel struct {
	addr    string
	primary atomic.Value // an address, or "" to fail
	queries atomic.Int64
	peers   atomic.Pointer[[]*cutOffSentinel]
}

// listen returns a new address of s.
func (s *cutOffSentinel) listen(t *testing.T) string {
	t.Helper()
	srv, err := server.NewServer("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(srv.Close)

	err = srv.Register("SENTINEL", func(c *server.Peer, _ string, args []string) {
		if args[0] == "sentinels" {
			peers := *s.peers.Load()
			c.WriteLen(len(peers))
			for _, peer := range peers {
				host, port, _ := net.SplitHostPort(peer.addr)
				c.WriteStrings([]string{"ip", host, "port", port, "runid", "id" + port})
			}
			return
		}

		s.queries.Add(1)
		primary, _ := s.primary.Load().(string)
		c.WriteStrings(strings.Split(primary, ":"))
	})
	if err != nil {
		t.Fatal(err)
	}

	return srv.Addr().String()
}

func (s *cutOffSentinel) waitForPolls(t *testing.T) {
	t.Helper()
	want := s.queries.Load() + 10
	testutil.PollUntil(t, time.Minute, "the Sentinel is polled", func() bool { return s.queries.Load() >= want })
}

func TestFollowsSentinelMajority(t *testing.T) {
	t.Parallel()
	old, next := startNamed(t, "old"), startNamed(t, "next")
	var a, b, c cutOffSentinel
	a.addr, b.addr, c.addr = a.listen(t), b.listen(t), c.listen(t)
	a.peers.Store(&[]*cutOffSentinel{&b, &c})
	b.peers.Store(&[]*cutOffSentinel{&a, &c})
	c.peers.Store(&[]*cutOffSentinel{&a, &b})

	// Only the stale Sentinel is configured, and at three addresses.
	a.primary.Store(old.Addr())
	var log testutil.LogBuffer
	config := redisconn.Config{Addresses: []string{a.addr, a.listen(t), a.listen(t)}, MasterName: "main", Timeout: time.Minute, Logger: slog.New(slog.NewTextHandler(&log, nil))}
	config.SetPollInterval(5 * time.Millisecond)
	client := open(t, config)

	for i, step := range []struct{ name, b, c, want string }{
		{"the peers outvote it at startup", next.Addr(), next.Addr(), "next"},
		{"all agree", old.Addr(), old.Addr(), "old"},
		{"the peers fail over", next.Addr(), next.Addr(), "next"},
		{"tie", next.Addr(), "", "next"},
		{"only the stale Sentinel responds", "", "", "next"},
		{"a majority of all returns", old.Addr(), "", "old"},
	} {
		b.primary.Store(step.b)
		c.primary.Store(step.c)
		if i > 0 {
			// A change closes all connections, and an idle client stops polling.
			polls := b.queries.Load() + 20
			testutil.PollUntil(t, time.Minute, step.name, func() bool { return serverName(t, client) == step.want && b.queries.Load() >= polls })
		}
		if got := serverName(t, client); got != step.want {
			t.Fatalf("%s: the client uses %q, want %q", step.name, got, step.want)
		}
	}

	if !strings.Contains(log.String(), "1 of 3 Sentinels name "+old.Addr()) {
		t.Errorf("want a warning about the stale Sentinel, got:\n%s", &log)
	}

	a.primary.Store("")
	b.primary.Store("")
	a.waitForPolls(t)
	if got := serverName(t, client); got != "old" {
		t.Errorf("while no Sentinel responds, the client uses %q, want old", got)
	}
}

func TestFailbackWithUnreachablePeers(t *testing.T) {
	t.Parallel()
	servers := map[string]string{"old": startNamed(t, "old").Addr(), "next": startNamed(t, "next").Addr()}
	var s cutOffSentinel
	s.peers.Store(&[]*cutOffSentinel{{addr: "127.0.0.1:" + testutil.FreePort(t)}, {addr: "127.0.0.1:" + testutil.FreePort(t)}})
	config := redisconn.Config{Addresses: []string{s.listen(t)}, MasterName: "main", Logger: slog.New(slog.DiscardHandler)}
	config.SetPollInterval(5 * time.Millisecond)
	client := open(t, config)
	for _, name := range []string{"old", "next", "old"} {
		s.primary.Store(servers[name])
		testutil.PollUntil(t, time.Minute, "the client uses "+name, func() bool { return serverName(t, client) == name })
	}
}

func TestMajorityDoesNotWaitForHungSentinel(t *testing.T) {
	t.Parallel()
	hung, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = hung.Close() }()
	group := startGroup(t, 3, startNamed(t, "primary").Addr())
	group[0].addr = hung.Addr().String()
	client := open(t, redisconn.Config{
		Addresses: []string{group[0].addr, group[1].addr, group[2].addr}, MasterName: "main",
		Timeout: time.Hour, Logger: slog.New(slog.DiscardHandler),
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := client.Ping(ctx).Err(); err != nil {
		t.Error(err)
	}
}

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
