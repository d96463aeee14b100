package redisconn_test

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"testing"
	"time"

	"signet/redis/redisconn"
	"signet/testutil"
)

// startGroup starts n Sentinels that list each other and name primary.
func startGroup(t *testing.T, n int, primary string) []*cutOffSentinel {
	t.Helper()
	group := make([]*cutOffSentinel, n)
	for i := range group {
		group[i] = new(cutOffSentinel)
		group[i].addr = group[i].listen(t)
	}
	for i, s := range group {
		peers := slices.Concat(group[:i], group[i+1:])
		s.peers.Store(&peers)
	}
	setPrimary(primary, group...)
	return group
}

func setPrimary(address string, sentinels ...*cutOffSentinel) {
	for _, s := range sentinels {
		s.primary.Store(address)
	}
}

// forwardTo makes s respond as backend does now, like a service name that leads to backend.
func (s *cutOffSentinel) forwardTo(backend *cutOffSentinel) {
	s.peers.Store(backend.peers.Load()) // first, because a query reads the peers last
	s.primary.Store(backend.primary.Load())
}

func openSentinels(t *testing.T, configured ...*cutOffSentinel) redisconn.Client {
	t.Helper()
	config := redisconn.Config{MasterName: "main", Timeout: time.Minute, Logger: slog.New(slog.DiscardHandler)}
	config.SetPollInterval(5 * time.Millisecond)
	for _, s := range configured {
		config.Addresses = append(config.Addresses, s.addr)
	}
	return open(t, config)
}

// wantServer waits until client uses the named server, and checks that it still does after s
// has been polled several times.
func wantServer(t *testing.T, client redisconn.Client, name string, s *cutOffSentinel) {
	t.Helper()
	testutil.PollUntil(t, time.Minute, "the client uses "+name, func() bool { return serverName(t, client) == name })
	polls := s.queries.Load() + 10
	testutil.PollUntil(t, time.Minute, "the Sentinel is polled", func() bool {
		if got := serverName(t, client); got != name && got != "" {
			t.Fatalf("the client uses %q, want %q", got, name)
		}
		return s.queries.Load() >= polls
	})
}

func TestFailbackWithDeadPredecessor(t *testing.T) {
	t.Parallel()
	old, next := startNamed(t, "old").Addr(), startNamed(t, "next").Addr()
	group := startGroup(t, 4, old)
	a, b, predecessor, c := group[0], group[1], group[2], group[3]
	c.peers.Store(&[]*cutOffSentinel{a, b})
	client := openSentinels(t, a, b, c)
	wantServer(t, client, "old", predecessor)
	setPrimary("", predecessor)
	setPrimary(next, a, b, c)
	wantServer(t, client, "next", a)
	setPrimary("", b, c)
	wantServer(t, client, "next", a)
	setPrimary(old, a)
	wantServer(t, client, "next", a)
	setPrimary(old, c)
	wantServer(t, client, "old", a)
}

func TestRestartedMinorityDoesNotWin(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name            string
		total, restarts int
		initial         string // the primary in their initial configuration
		service         bool
	}{
		{"one of three behind a service", 3, 1, "empty", true},
		{"two of five behind a service", 5, 2, "empty", true},
		{"two of five behind a service, former primary", 5, 2, "old", true},
		{"two of five", 5, 2, "empty", false},
		{"two of five, former primary", 5, 2, "old", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			servers := map[string]string{}
			for _, name := range []string{"old", "now", "next", "empty"} {
				servers[name] = startNamed(t, name).Addr()
			}
			group := startGroup(t, tt.total, servers["old"])
			survivors, replaced := group[:tt.total-tt.restarts], group[tt.total-tt.restarts:]
			configured := group
			if tt.service {
				configured = startGroup(t, 1, "")
				configured[0].forwardTo(group[0])
			}
			witness := configured[len(configured)-1]
			client := openSentinels(t, configured...)
			wantServer(t, client, "old", witness)
			setPrimary(servers["now"], slices.Concat(group, configured)...)
			wantServer(t, client, "now", witness)

			// The new Sentinels also respond at their predecessors' addresses.
			for i, s := range startGroup(t, tt.restarts, servers[tt.initial]) {
				replaced[i].forwardTo(s)
			}
			if tt.service {
				witness.forwardTo(replaced[0])
			}
			wantServer(t, client, "now", witness)
			setPrimary("", survivors...)
			wantServer(t, client, "now", witness)
			setPrimary(servers["next"], survivors...)
			wantServer(t, client, "next", witness)
		})
	}
}

// Behind NAT, the service name is the only source, and no peer can outvote its response.
func TestRestartedSentinelWithUnreachablePeersDoesNotWin(t *testing.T) {
	t.Parallel()
	unreachable := func() *cutOffSentinel { return &cutOffSentinel{addr: "127.0.0.1:" + testutil.FreePort(t)} }
	group := []*cutOffSentinel{unreachable(), unreachable(), unreachable(), unreachable()}
	service := startGroup(t, 1, startNamed(t, "now").Addr())[0]
	service.peers.Store(&group)
	client := openSentinels(t, service)
	wantServer(t, client, "now", service)

	for _, peers := range [][]*cutOffSentinel{nil, {unreachable()}} {
		service.peers.Store(&peers)
		setPrimary(startNamed(t, "empty").Addr(), service)
		wantServer(t, client, "now", service)
	}

	setPrimary(startNamed(t, "next").Addr(), service)
	wantServer(t, client, "now", service)
	service.peers.Store(&group)
	wantServer(t, client, "next", service)
}

func TestRestartedPairDoesNotWinAmongConfiguredSentinels(t *testing.T) {
	t.Parallel()
	group := startGroup(t, 5, startNamed(t, "now").Addr())
	setPrimary("", group[3:]...) // unreachable
	client := openSentinels(t, group[:3]...)
	wantServer(t, client, "now", group[0])
	group[1].peers.Store(&[]*cutOffSentinel{group[2]})
	group[2].peers.Store(&[]*cutOffSentinel{group[1]})
	setPrimary(startNamed(t, "empty").Addr(), group[1:3]...)
	wantServer(t, client, "now", group[0])
}

// Every command starts without a roster, so the fastest responses are all that it knows.
func TestRestartedPairDoesNotEndFirstPoll(t *testing.T) {
	t.Parallel()
	now, empty := startNamed(t, "now").Addr(), startNamed(t, "empty").Addr()

	for name, pair := range map[string][]*cutOffSentinel{
		"met each other": startGroup(t, 2, empty),
		"without peers":  slices.Concat(startGroup(t, 1, empty), startGroup(t, 1, empty)),
	} {
		group := startGroup(t, 5, now)
		setPrimary("", group[3:]...) // the pair's predecessors
		distant := group[0].addr
		config := redisconn.Config{
			Addresses: []string{distant, pair[0].addr, pair[1].addr}, MasterName: "main",
			Timeout: time.Hour, Logger: slog.New(slog.DiscardHandler),
		}

		config.SetDialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			switch address {
			case distant:
				<-time.After(100 * time.Millisecond) // network latency
			case empty:
				t.Errorf("%s: the client connected to the empty server", name)
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		})

		if got := serverName(t, open(t, config)); got != "now" {
			t.Errorf("%s: the client uses %q, want now", name, got)
		}
	}
}

// While one of three Sentinels is down, a restarted one lists a single peer. The only longer
// list includes a dead predecessor, which must not count.
func TestFailoverWhileSentinelIsDown(t *testing.T) {
	t.Parallel()
	old, next := startNamed(t, "old").Addr(), startNamed(t, "next").Addr()

	t.Run("two are reset", func(t *testing.T) {
		group := startGroup(t, 4, old)
		a, b, predecessor, c := group[0], group[1], group[2], group[3]
		setPrimary("", predecessor)
		c.peers.Store(&[]*cutOffSentinel{a, b})

		client := openSentinels(t, a, b, c)
		wantServer(t, client, "old", a)
		setPrimary("", a)
		b.peers.Store(&[]*cutOffSentinel{c})

		c.peers.Store(&[]*cutOffSentinel{b})
		wantServer(t, client, "old", b)
		setPrimary(next, b, c)
		wantServer(t, client, "next", b)
	})

	t.Run("one is rescheduled", func(t *testing.T) {
		group := startGroup(t, 3, old)
		a, b, c := group[0], group[1], group[2]

		client := openSentinels(t, a)
		wantServer(t, client, "old", a)
		setPrimary(next, group...)
		wantServer(t, client, "next", a)

		setPrimary("", b, c)
		successor := startGroup(t, 1, next)[0]
		successor.peers.Store(&[]*cutOffSentinel{a})
		a.peers.Store(&[]*cutOffSentinel{b, c, successor})
		wantServer(t, client, "next", successor)

		setPrimary(old, a, successor)
		wantServer(t, client, "old", a)
	})
}

func TestReplacedGroupIsFollowedAndForgotten(t *testing.T) {
	t.Parallel()
	before, after := startGroup(t, 5, startNamed(t, "old").Addr()), startGroup(t, 3, startNamed(t, "next").Addr())
	service := startGroup(t, 1, "")[0]
	service.forwardTo(before[0])
	client := openSentinels(t, service)
	wantServer(t, client, "old", service)
	setPrimary("", before...)
	service.forwardTo(after[0])
	wantServer(t, client, "next", service)
	testutil.PollUntil(t, time.Minute, "the dead Sentinels are no longer polled", func() bool {
		queries := before[1].queries.Load()
		wantServer(t, client, "next", service)
		return before[1].queries.Load() == queries
	})
}
