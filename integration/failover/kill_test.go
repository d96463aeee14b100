package failover_test

import (
	"strconv"
	"sync"
	"testing"
	"time"

	"signet/integration"
	"signet/testutil/realtest"
)

// outageCount returns how many primaries a test kills: ten in a soak, else the given number.
func outageCount(usually int) int {
	if realtest.Soak() {
		return 10
	}
	return usually
}

// maxRecovery returns how long every replica of Signet may take to answer 200 again once Redis
// takes writes. A soak has the machine for itself; other runs share it with other tests.
func maxRecovery() time.Duration {
	if realtest.Soak() {
		return 2 * time.Second
	}
	return 10 * time.Second
}

// replicaCount returns how many replicas of Signet run.
func replicaCount() int {
	if realtest.Soak() {
		return 3
	}
	return 2
}

// everySlot is the value of outage.affects for a Redis with a single primary, which has all slots.
func everySlot(int) bool { return true }

// parallelUnlessSoak lets the tests of this package run at the same time, because they mostly
// wait. A soak measures times, so there each test runs alone.
func parallelUnlessSoak(t *testing.T) {
	t.Helper()
	if !realtest.Soak() {
		t.Parallel()
	}
}

// outage begins when the test kills a primary of Redis, and ends when another server takes writes.
type outage struct {
	affects func(slot int) bool // reports whether the killed primary had a slot
	marker  string              // a key in a slot of the killed primary

	// Sessions that were created between these times may be lost: see the package comment.
	windowOpened, windowClosed time.Time
	writable                   time.Time // when the new primary had answered a write

	restart func() // starts the killed process again, as a replica

	mu sync.Mutex
	// successes has, for each replica of Signet, the times of its answers 200 in a row. Any other answer
	// of the replica deletes these times.
	successes map[int][]time.Time
}

// closeWindow notes that the killed process has ended.
func (o *outage) closeWindow() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.windowClosed = time.Now()
}

// recoverySuccesses is how many answers 200 in a row show that a replica of Signet has
// recovered. These are enough to have used more than one of its connections to Redis.
const recoverySuccesses = 10

// noteAnswer notes an answer of a replica of Signet about a session in a slot. Requests that were
// sent before the killed primary had ended do not count, because that primary may have served them.
func (o *outage) noteAnswer(replica, slot int, sent time.Time, ok bool) {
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
	if len(o.successes[replica]) == recoverySuccesses { // the replica has recovered already
		return
	}
	if o.successes == nil {
		o.successes = map[int][]time.Time{}
	}
	o.successes[replica] = append(o.successes[replica], time.Now())
}

// recoveredAt returns the time from which all replicas of Signet answered only 200 again. ok is
// false if a replica has not recovered yet.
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

// mayHaveLost reports whether the outage may have cost a session.
func (o *outage) mayHaveLost(s *session) bool {
	return o.affects(s.slot) && s.asked.Before(o.windowClosed) && s.answered.After(o.windowOpened)
}

// killNode kills a primary of Redis under load.
//
// With lagging, killNode first cuts the replicas off. The primary then acknowledges some writes
// that no replica gets, and that are lost with the primary. Without this step hardly a write would
// be lost, because replication on one machine is very fast.
func (l *load) killNode(t *testing.T, o *outage, primary *node, replicas []*node, lagging bool) {
	t.Helper()
	if lagging {
		// No caller may write meanwhile, so that only the writes of writeUnreplicated get lost.
		l.turns.Lock()
		defer l.turns.Unlock()
		// Signet accepts the newest token of a session only if the session's record in Redis is at most
		// two refreshes behind. An earlier outage may have left a record two refreshes behind, and this
		// outage may lose two more. So refresh each caller's own session once: a successful refresh
		// brings the record up to date.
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
		// cutReplication has given the replicas a wrong password for their primary. Remove this
		// password: one replica becomes the next primary, and any other must be able to connect to it.
		for _, r := range replicas {
			must(t, r.client.ConfigSet(t.Context(), "masterauth", ""))
		}
	}
}

// cutReplication ends the replicas' connections to the primary. They cannot connect again,
// because they now log in with a password, and the primary has none.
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

// writeUnreplicated sends writes to the primary that will be killed. These writes will be lost, because
// the primary has no replicas. writeUnreplicated refreshes each caller's own session 0, 1 or 2 times:
// Signet survives the loss of up to two refreshes. For each login service it also creates a session that
// will be lost.
func (l *load) writeUnreplicated(t *testing.T, o *outage) {
	t.Helper()
	for i, c := range l.callers {
		// lost is how many refreshes the session loses if it is on the killed primary: 0 for the callers
		// 0 to 2, 1 for the callers 3 to 5, 2 for the callers 6 to 8, then 0 again. If there are three
		// primaries, three callers in a row have their sessions on different ones. So every primary has
		// sessions that lose 0, 1 and 2 refreshes.
		lost := i / 3 % 3
		c.refreshOwn(t, lost)
		// lostRefreshes counts the sessions that lose refreshes, and not the refreshes. Signet makes up
		// for one or two lost refreshes of a session in a single step, which rolledForward counts.
		if lost > 0 && o.affects(c.own.slot) {
			l.lostRefreshes++
		}
		if !c.isLoginService {
			continue
		}
		// Log in again and again, until a new session is on the primary without replicas. Only this last
		// session will be lost. The sessions that were created before it are on other primaries. The
		// caller keeps them and refreshes them later.
		integration.Eventually(t, 30*time.Second, "a login at the primary without replicas", func() bool {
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

// refreshOwn refreshes the caller's own session a number of times, and returns when all refreshes
// have succeeded. Each successful refresh adds a token to c.own.tokens.
//
// The own session is older than every outage, so it must never be lost. If it is lost, refreshOwn
// sends no more refreshes, and the test fails after 30 seconds.
func (c *caller) refreshOwn(t *testing.T, times int) {
	t.Helper()
	wanted := len(c.own.tokens) + times
	integration.Eventually(t, 30*time.Second, "a refresh of every caller's session", func() bool {
		if len(c.own.tokens) < wanted && !c.own.lost {
			c.refresh(c.own)
		}
		return len(c.own.tokens) >= wanted
	})
}

// rolledForward returns how often the replicas of Signet have accepted a refresh token that is
// newer than the session's record in Redis, because Redis had lost refreshes.
func (l *load) rolledForward(t *testing.T) int {
	t.Helper()
	sum := 0.0
	for _, r := range l.replicas {
		sum += r.Metric(t, "signet_refresh_events_total", `kind="roll_forward"`)
	}
	return int(sum)
}

// keyInSlots returns a key in any slot for which affects returns true.
func keyInSlots(affects func(slot int) bool) string {
	for i := 0; ; i++ {
		if key := "marker:" + strconv.Itoa(i); affects(slotOf(key)) {
			return key
		}
	}
}
