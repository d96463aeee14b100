package redisconn

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/testutil"
	"signet/testutil/realtest"
)

// TestSentinelSimulation checks that, once the faults have healed and all configured names lead
// to one group, a running replica, a restarted one and a command use that group's primary and
// stay with it.
func TestSentinelSimulation(t *testing.T) {
	for seed := range uint64(realtest.Cases(400)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { simulate(t, seed) })
		})
	}
}

func simulate(t *testing.T, seed uint64) {
	w := newWorld(seed, 1+2*int(seed%2))
	running := w.connect(t, slog.DiscardHandler)
	poll := func(d *sentinelDialer) string {
		primary, err := d.locate(t.Context())
		if err != nil {
			primary = err.Error()
		}
		<-time.After(time.Second) // late responses arrive
		return primary
	}
	poll(running)
	for range 1 + w.rand.IntN(20) {
		w.change(w.injectFault)
		poll(running)
	}
	w.change(w.heal)
	poll(running)
	<-time.After(defaultHostnamePoll)
	for range 4 { // one poll each to try the names, to reconnect, to meet their group, and to vote
		poll(running)
	}

	want := w.names[0].group.leader().primary
	restarted := w.connect(t, slog.DiscardHandler)
	for range 5 {
		w.change(func() { w.gossip(1) })
		got := [...]string{poll(running), poll(restarted), poll(w.connect(t, slog.DiscardHandler))}
		if got != [...]string{want, want, want} {
			t.Fatalf("a running replica, a restarted one and a command use %q, want %s, after:\n%s", got, want, strings.Join(w.history, "\n"))
		}
	}
}

// newWorld returns a healthy group with the given number of configured names.
func newWorld(seed uint64, names int) *world {
	w := &world{rand: rand.New(rand.NewPCG(seed, 0))}
	g := w.addGroup()
	for i := range names {
		w.names = append(w.names, simName{fmt.Sprintf("sentinel-%d:26379", i), g})
	}
	w.gossip(1)
	return w
}

// connect returns the dialer of a process that has just started.
func (w *world) connect(t *testing.T, log slog.Handler) *sentinelDialer {
	config := Config{MasterName: "main", dial: w.dial}
	for _, name := range w.names {
		config.Addresses = append(config.Addresses, name.address)
	}
	options, err := config.options()
	if err != nil {
		t.Fatal(err)
	}
	d := newSentinelDialer(options, time.Hour, slog.New(log))
	t.Cleanup(func() {
		d.stopIfIdle()
		<-time.After(time.Minute) // the goroutines end
	})
	return d
}

func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) logf(format string, args ...any) {
	w.history = append(w.history, fmt.Sprintf(format, args...))
}

func (w *world) injectFault() {
	g := w.groups[w.rand.IntN(len(w.groups))]
	i := w.rand.IntN(len(g.members))
	s := g.members[i]

	switch w.rand.IntN(8) {
	case 0:
		s.down = !s.down
		s.disconnect()
		w.logf("%s is down: %t", s.id, s.down)
	case 1, 2: // a restart without state, or a rescheduled pod
		successor := w.newSentinel(g)
		if w.rand.IntN(2) == 0 {
			successor.address = s.address
		}
		s.disconnect()
		g.members[i] = successor
		w.logf("%s at %s replaces %s at %s", successor.id, successor.address, s.id, s.address)
	case 3:
		s.cutOff = !s.cutOff
		w.logf("%s is cut off from its peers: %t", s.id, s.cutOff)
	case 4:
		s.hidden = !s.hidden
		w.logf("%s is cut off from Signet: %t", s.id, s.hidden)
	case 5:
		s.primary, s.epoch = g.server(w.rand.IntN(3)), len(w.history)+1
		w.logf("%s fails over to %s", s.id, s.primary)
	case 6:
		w.moveNames(w.rand.IntN(len(w.names)), w.addGroup())
	case 7: // possibly a rollback
		w.moveNames(w.rand.IntN(len(w.names)), g)
	}

	w.gossip(0.5)
}

// moveNames points the names from the given index onward at g. A load balancer then closes the
// open connections, whereas after a change in DNS or to a Kubernetes Service they remain.
func (w *world) moveNames(from int, g *simGroup) {
	closed := w.rand.IntN(2) == 0
	for i := from; i < len(w.names); i++ {
		for _, s := range w.names[i].group.members {
			if closed {
				s.disconnect()
			}
		}
		w.names[i].group = g
	}
	w.logf("the names from %d on move to group %d of %d Sentinels; connections are closed: %t", from, g.number, len(g.members), closed)
}

// heal ends all faults and leads every name to one group. The other groups may keep running.
func (w *world) heal() {
	final := w.names[w.rand.IntN(len(w.names))].group
	w.moveNames(0, final)
	for _, g := range w.groups {
		stopped := g != final && w.rand.IntN(3) == 0
		for _, s := range g.members {
			s.down, s.cutOff, s.hidden = stopped, false, false
			if stopped {
				s.disconnect()
			}
		}
		w.logf("group %d is stopped: %t", g.number, stopped)
	}
	w.gossip(1)
}

// Behind NAT, the open connections are all that Signet can rely on.
func TestUsefulConnectionsAreKept(t *testing.T) {
	for name, c := range map[string]struct {
		names int
		fault func(w *world)
	}{
		"DNS outage":       {3, func(w *world) { w.dnsDown = true }},
		"changed password": {3, func(w *world) { w.locked = true }},
		"the other Sentinels behind a name are stale": {1, func(w *world) {
			for _, s := range w.groups[0].members {
				if len(s.conns) == 0 {
					s.cutOff, s.primary = true, "stale:6379"
				}
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(1, c.names)
				w.nat = true

				d := w.connect(t, slog.DiscardHandler)
				for i := range 20 {
					if got, err := d.locate(t.Context()); err != nil || got != w.groups[0].server(0) {
						t.Fatalf("after %d minutes: got %s, %v, want the same primary", i, got, err)
					}
					<-time.After(time.Minute)
					w.change(func() { c.fault(w); w.gossip(1) })
				}
			})
		})
	}
}

// The other two Sentinels of a group list different run IDs until both have met the successor,
// and until Signet has both their new responses. The time before a poll saw that does not count.
func TestReplacedSentinelIsNotAnotherGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(1, 3)
		g := w.groups[0]
		g.members = g.members[:3]
		for _, s := range g.members {
			clear(s.peers)
		}
		w.gossip(1)
		var log testutil.LogBuffer
		d := w.connect(t, slog.NewTextHandler(&log, nil))
		w.change(func() { g.members[2].latency = time.Second / 2 }) // so that the other two decide
		_, _ = d.locate(t.Context())
		<-time.After(splitDelay)

		for _, learner := range g.members[:2] {
			w.change(func() { learner.peers[g.members[2].address] = "successor" })
			for range 3 {
				_, _ = d.locate(t.Context())
				<-time.After(time.Second)
			}
		}

		if got := log.String(); strings.Contains(got, "different groups") {
			t.Errorf("want no warning about groups, got:\n%s", got)
		}
	})
}

func TestWarnsAboutNamesInDifferentGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(1, 3)
		var log testutil.LogBuffer
		d := w.connect(t, slog.NewTextHandler(&log, nil))
		old, next := w.groups[0], w.addGroup()
		const warning, recovery = "lead to different groups", "lead to one group"

		for _, step := range []struct {
			name                 string
			change               func()
			warnings, recoveries int
		}{
			{"one group", func() {}, 0, 0},
			{"a Sentinel restarts without state", func() { old.members[2].peers = map[string]string{} }, 0, 0},
			{"two names move", func() { w.gossip(1); w.moveNames(1, next) }, 1, 0},
			{"the remaining name stops responding", func() { old.members[0].down = true; old.members[0].disconnect() }, 1, 1},
		} {
			w.change(step.change)
			for range 4 {
				<-time.After(defaultHostnamePoll)
				_, _ = d.locate(t.Context())
			}
			if got := log.String(); strings.Count(got, warning) != step.warnings || strings.Count(got, recovery) != step.recoveries {
				t.Fatalf("%s: want %d warnings and %d recoveries, got:\n%s", step.name, step.warnings, step.recoveries, got)
			}
		}

		if want := "sentinel-0:26379 and sentinel-1:26379 "; !strings.Contains(log.String(), want) {
			t.Errorf("want a warning about %s, got:\n%s", want, &log)
		}

		// The silent name's last response must not keep its group in the vote.
		for range 20 {
			w.change(func() { w.gossip(1) })
			<-time.After(time.Second)
			if got, err := d.locate(t.Context()); got != next.server(0) {
				t.Fatalf("got %s, %v, want %s", got, err, next.server(0))
			}
		}
	})
}
