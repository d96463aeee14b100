package failover_test

import (
	"strconv"
	"sync"
	"testing"
	"time"

	"signet/integration"
	"signet/testutil/realtest"
)

// outageCount returns the number of primaries to kill: ten in a soak test, and otherwise
// normal.
func outageCount(normal int) int {
	if realtest.Soak() {
		return 10
	}
	return normal
}

// maxRecovery returns how long Signet may take to recover once Redis accepts writes. The limit
// is tighter in a soak test, which has the machine to itself.
func maxRecovery() time.Duration {
	if realtest.Soak() {
		return 2 * time.Second
	}
	return 10 * time.Second
}

// replicaCount returns the number of Signet replicas to run.
func replicaCount() int {
	if realtest.Soak() {
		return 3
	}
	return 2
}

// everySlot is the outage.affects function for a single primary.
func everySlot(int) bool { return true }

// parallelUnlessSoak marks t as parallel, because these tests mostly wait. Soak tests measure
// timing and so run alone.
func parallelUnlessSoak(t *testing.T) {
	t.Helper()
	if !realtest.Soak() {
		t.Parallel()
	}
}

// An outage lasts from the kill of a Redis primary until another server accepts writes.
type outage struct {
	affects func(slot int) bool // reports whether the killed primary owned slot
	marker  string              // a key in an affected slot

	// The loss window; see the package documentation.
	windowOpened, windowClosed time.Time
	writable                   time.Time // when the new primary first accepted a write

	restart func() // restarts the killed node as a replica

	mu sync.Mutex
	// successes holds the times of each Signet replica's current run of 200 responses.
	successes map[int][]time.Time
}

// closeWindow records that the killed process has exited.
func (o *outage) closeWindow() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.windowClosed = time.Now()
}

// recoverySuccesses is the number of consecutive 200s after which a Signet replica counts as
// recovered. It is enough to exercise more than one of its Redis connections.
const recoverySuccesses = 10

// record records a Signet replica's response for a session in slot. It ignores requests sent
// before the killed primary exited, which that primary may have served.
func (o *outage) record(replica, slot int, sent time.Time, ok bool) {
	if !o.affects(slot) {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.windowClosed.IsZero() || sent.Before(o.windowClosed) {
		return
	}
	if !ok {
		delete(o.successes, replica)
		return
	}
	if len(o.successes[replica]) == recoverySuccesses { // already recovered
		return
	}
	if o.successes == nil {
		o.successes = map[int][]time.Time{}
	}
	o.successes[replica] = append(o.successes[replica], time.Now())
}

// recoveredAt returns when the last Signet replica recovered. ok is false if one has not yet.
func (o *outage) recoveredAt(replicas int) (last time.Time, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for replica := range replicas {
		successes := o.successes[replica]
		if len(successes) < recoverySuccesses {
			return time.Time{}, false
		}
		if successes[0].After(last) {
			last = successes[0]
		}
	}
	return last, true
}

// mayHaveLost reports whether the outage could have lost s.
func (o *outage) mayHaveLost(s *session) bool {
	return o.affects(s.slot) && s.requested.Before(o.windowClosed) && s.created.After(o.windowOpened)
}

// killNode kills a Redis primary under load.
//
// If lagging is set, it first disconnects the replicas and sends writes that are lost with the
// primary. Local replication is otherwise too fast for writes to be lost.
func (l *load) killNode(t *testing.T, o *outage, primary *node, replicas []*node, lagging bool) {
	t.Helper()
	if lagging {
		// Pause the callers so that only writeUnreplicated's writes are lost.
		l.turns.Lock()
		defer l.turns.Unlock()
		// Signet tolerates a session record that is at most two refreshes behind. An earlier
		// outage may have used up that margin, so refresh once to bring each record up to date.
		for _, c := range l.callers {
			c.refreshOwn(t, 1)
		}
	}
	o.windowOpened = primary.confirmWrite(t, o.marker, len(replicas))
	l.outages = append(l.outages, o)
	l.current.Store(o)
	if lagging {
		cutReplication(t, primary, replicas)
		l.writeUnreplicated(t, o)
	}
	primary.child.Kill()
	o.closeWindow()
	if lagging {
		// Undo cutReplication so that the remaining replicas can follow the new primary.
		for _, r := range replicas {
			must(t, r.client.ConfigSet(t.Context(), "masterauth", ""))
		}
	}
}

// cutReplication disconnects the replicas from the primary. It keeps them from reconnecting by
// configuring a password that the primary does not have.
func cutReplication(t *testing.T, primary *node, replicas []*node) {
	t.Helper()
	for _, r := range replicas {
		must(t, r.client.ConfigSet(t.Context(), "masterauth", "wrong"))
	}
	must(t, primary.client.ClientKillByFilter(t.Context(), "TYPE", "replica"))
	integration.Eventually(t, 30*time.Second, "the primary has no replicas", func() bool {
		return primary.info(t, "replication")["connected_slaves"] == "0"
	})
}

// writeUnreplicated sends the writes that will be lost with the isolated primary. It refreshes
// each caller's own session up to twice, the most that Signet tolerates losing, and creates
// one session for each login service.
func (l *load) writeUnreplicated(t *testing.T, o *outage) {
	t.Helper()
	for i, c := range l.callers {
		// Consecutive callers are spread over up to three primaries, so changing the count every
		// third caller gives each primary sessions that lose 0, 1 and 2 refreshes.
		lost := i / 3 % 3
		c.refreshOwn(t, lost)
		// Count sessions rather than refreshes, because one roll-forward covers both losses.
		if lost > 0 && o.affects(c.own.slot) {
			l.lostRefreshes++
		}
		if !c.loginService {
			continue
		}
		// Log in until a session lands on the isolated primary. Sessions created along the way
		// are on other primaries and survive.
		integration.Eventually(t, 30*time.Second, "a session is created on the isolated primary", func() bool {
			s, err := c.login()
			if err != nil {
				t.Fatal(err)
			}
			if s == nil {
				return false
			}
			l.created.Add(1)
			c.sessions = append(c.sessions, s)
			return o.affects(s.slot)
		})
		l.lostSessions++
	}
}

// refreshOwn successfully refreshes the caller's own session the given number of times. That
// session predates every outage, so the test times out if it has been lost.
func (c *caller) refreshOwn(t *testing.T, times int) {
	t.Helper()
	want := len(c.own.tokens) + times
	integration.Eventually(t, 30*time.Second, "the caller's session is refreshed", func() bool {
		if len(c.own.tokens) < want && !c.own.lost {
			c.refresh(c.own)
		}
		return len(c.own.tokens) >= want
	})
}

// rolledForward returns how often Signet accepted a refresh token newer than its session record.
func (l *load) rolledForward(t *testing.T) int {
	t.Helper()
	sum := 0.0
	for _, r := range l.replicas {
		sum += r.Metric(t, "signet_refresh_events_total", `kind="roll_forward"`)
	}
	return int(sum)
}

// keyInSlots returns a key whose slot satisfies affects.
func keyInSlots(affects func(slot int) bool) string {
	for i := 0; ; i++ {
		if key := "marker:" + strconv.Itoa(i); affects(slotOf(key)) {
			return key
		}
	}
}
