package failover_test

import (
	"strconv"
	"sync"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil/realtest"
)

// outageCount returns the number of primaries to kill, which is 10 in a soak test and
// defaultCount otherwise.
func outageCount(defaultCount int) int {
	if realtest.Soak() {
		return 10
	}
	return defaultCount
}

// maxRecovery returns how long Signet may take to recover once Redis accepts writes. The limit
// is tighter in a soak test, which shares the machine only with work of the lowest priority.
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

// everySlot is the value of outage.affects when a single primary owns all keys.
func everySlot(int) bool { return true }

// parallelUnlessSoak is for the tests that check [maxRecovery], which take turns in a soak.
func parallelUnlessSoak(t *testing.T) {
	t.Helper()
	if !realtest.Soak() {
		t.Parallel()
	}
}

// An outage starts when a Redis primary is killed and ends when another server accepts
// writes in its place.
type outage struct {
	affects func(slot int) bool // reports whether the killed primary owned slot
	marker  string              // a key in an affected slot

	// These times delimit the loss window, during which acknowledged writes may be lost.
	// See the package documentation.
	windowOpened, windowClosed time.Time
	writableAt                 time.Time // when the new primary first accepted a write

	restart func() // restarts the killed node as a replica

	mu sync.Mutex
	// successes holds, for each Signet replica, the times of its latest consecutive 200
	// responses.
	successes map[int][]time.Time
}

// closeWindow closes the loss window. Call it once the killed process has exited.
func (o *outage) closeWindow() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.windowClosed = time.Now()
}

// recoverySuccesses is the number of consecutive 200 responses after which a Signet replica
// is considered recovered. The number is high enough to exercise more than one of the
// replica's Redis connections.
const recoverySuccesses = 10

// record notes whether a Signet replica successfully served a request for a session in
// slot. It ignores requests that were sent before the killed primary exited, because that
// primary may have served them.
func (o *outage) record(replica, slot int, sentAt time.Time, ok bool) {
	if !o.affects(slot) {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.windowClosed.IsZero() || sentAt.Before(o.windowClosed) {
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

// recoveredAt returns the time at which the last Signet replica recovered. It returns false
// if any replica has yet to recover.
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

// mayHaveLost reports whether the outage could have caused the loss of session s.
func (o *outage) mayHaveLost(s *session) bool {
	return o.affects(s.slot) && s.requestedAt.Before(o.windowClosed) && s.createdAt.After(o.windowOpened)
}

// killNode kills a Redis primary under load.
//
// If lagging is set, it simulates replication lag: it first disconnects the Redis replicas
// and then sends writes, which are lost when the primary is killed. Without this step,
// replication on one machine is too fast for any writes to be lost.
func (l *load) killNode(t *testing.T, o *outage, primary *node, replicas []*node, lagging bool) {
	t.Helper()
	if lagging {
		// Pause the callers so that only writeUnreplicated's writes are lost.
		l.pauseMu.Lock()
		defer l.pauseMu.Unlock()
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

// cutReplication disconnects the replicas from the primary. It keeps them from reconnecting
// by giving them a wrong password.
func cutReplication(t *testing.T, primary *node, replicas []*node) {
	t.Helper()
	for _, r := range replicas {
		must(t, r.client.ConfigSet(t.Context(), "masterauth", "wrong"))
	}
	must(t, primary.client.ClientKillByFilter(t.Context(), "TYPE", "replica"))
	harness.Eventually(t, 30*time.Second, "the primary has no replicas", func() bool {
		return primary.info(t, "replication")["connected_slaves"] == "0"
	})
}

// writeUnreplicated sends the writes that will be lost when the isolated primary is killed.
// It refreshes each caller's own session up to six times. Each caller that acts as a login
// service also creates one session on the isolated primary.
func (l *load) writeUnreplicated(t *testing.T, o *outage) {
	t.Helper()
	for i, c := range l.callers {
		// Callers are assigned round robin to as many as three primaries. Changing
		// lostRefreshes after every third caller therefore gives each primary sessions that
		// lose 0, 1 and 6 refreshes.
		lostRefreshes := []int{0, 1, 6}[i/3%3]
		c.refreshOwn(t, lostRefreshes)

		// Count sessions rather than refreshes, because Signet rolls a session forward only
		// once, even if it lost several refreshes.
		if lostRefreshes > 0 && o.affects(c.ownSession.slot) {
			l.wantRolledForward++
		}
		if !c.isLoginService {
			continue
		}

		// Log in until a session lands on the isolated primary. Sessions created along the way
		// are on other primaries and survive.
		harness.Eventually(t, 30*time.Second, "a session is created on the isolated primary", func() bool {
			s, err := c.login()
			if err != nil {
				t.Fatal(err)
			}
			if s == nil {
				return false
			}
			l.sessionsCreated.Add(1)
			c.sessions = append(c.sessions, s)
			return o.affects(s.slot)
		})

		l.wantLost++
	}
}

// refreshOwn refreshes the caller's own session the given number of times, retrying
// failures. That session predates every outage, so it must survive. If it is lost, the test
// times out.
func (c *caller) refreshOwn(t *testing.T, times int) {
	t.Helper()
	want := len(c.ownSession.tokens) + times
	harness.Eventually(t, 30*time.Second, "the caller's session is refreshed", func() bool {
		if len(c.ownSession.tokens) < want && !c.ownSession.lost {
			c.refresh(c.ownSession)
		}
		return len(c.ownSession.tokens) >= want
	})
}

// rollForwardCount returns how many times Signet rolled a session forward, which it does
// when it accepts a refresh token that is newer than the session record.
func (l *load) rollForwardCount(t *testing.T) int {
	t.Helper()
	sum := 0.0
	for _, r := range l.replicas {
		sum += r.Metric(t, "signet_refresh_events_total", `kind="roll_forward"`)
	}
	return int(sum)
}

// keyInSlots returns a key in a slot for which affects returns true.
func keyInSlots(affects func(slot int) bool) string {
	for i := 0; ; i++ {
		if key := "marker:" + strconv.Itoa(i); affects(slotOf(key)) {
			return key
		}
	}
}
