package failover_test

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// finish stops the load, checks every session and reports all failures.
func (l *load) finish(t *testing.T) {
	t.Helper()
	l.stop()
	l.current.Store(nil) // the checks below are not part of an outage
	sessions, lost := l.checkSessions()
	rolledForward := l.rollForwardCount(t)

	t.Logf("%d refreshes, %d concurrent pairs; %d sessions, %d created under load; %d failovers; %d sessions lost within a loss window, "+
		"%d rolled forward; %d 503s, %d transport errors; the slowest replica recovered %v after Redis did",
		l.refreshes.Load(), l.concurrentPairs.Load(), sessions, l.sessionsCreated.Load(), len(l.outages), lost,
		rolledForward, l.unavailable.Load(), l.transportErrors.Load(), l.slowestRecovery.Round(time.Millisecond))

	// Some outages lose writes on purpose (see writeUnreplicated), so some sessions are
	// lost or rolled forward (see rollForwardCount). If the test observed fewer losses than
	// it caused, it did not exercise Signet's handling of lost writes.
	if rolledForward < l.wantRolledForward || lost < l.wantLost {
		t.Errorf("too few losses observed: want at least %d sessions rolled forward and %d lost", l.wantRolledForward, l.wantLost)
	}

	const maxPrinted = 10
	for i, failure := range l.failures {
		if i == maxPrinted {
			t.Errorf("and %d more", len(l.failures)-i)
			break
		}
		t.Error(failure)
	}
	if n := l.refreshes.Load(); n < 400 {
		t.Errorf("got %d refreshes, want at least 400 for a meaningful result", n)
	}
	if n := l.sessionsCreated.Load(); n < 20 {
		t.Errorf("got %d sessions, want at least 20 for a meaningful result", n)
	}
	if n := l.concurrentPairs.Load(); n < 10 {
		t.Errorf("got %d concurrent pairs, want at least 10 for a meaningful result", n)
	}
}

// checkSessions checks every session. It returns the total number of sessions and the
// number that were lost within a loss window, the period in which an outage can lose
// writes.
func (l *load) checkSessions() (total, lost int) {
	var lostInWindow atomic.Int64
	var wg sync.WaitGroup
	for _, c := range l.callers {
		total += len(c.sessions)
		wg.Go(func() {
			for _, s := range c.sessions {
				sessionLost := s.lost // a caller may already have noticed the loss
				if !sessionLost {
					sessionLost = l.checkTokens(s)
				}
				if sessionLost && l.checkLoss(s) {
					lostInWindow.Add(1)
				}
			}
		})
	}
	wg.Wait()
	return total, int(lostInWindow.Load())
}

// checkTokens reports whether s is lost, meaning that its newest refresh token is rejected.
// If that token is accepted, checkTokens also checks that the token's successor works and
// that all earlier tokens are then rejected.
func (l *load) checkTokens(s *session) (sessionLost bool) {
	next := l.presentWithRetry(s, s.newest())
	if next.invalid {
		return true
	}
	// Within refresh.grace, a retry gets the same successor.
	if again := l.presentWithRetry(s, s.newest()); !again.invalid && again.successor != next.successor {
		l.fail("session forked in the final check: one token has two successors")
	}
	if afterNext := l.presentWithRetry(s, next.successor); afterNext.invalid {
		l.fail("successor of the newest token was rejected (generation %d)", len(s.tokens)+1)
	}
	// The session has now been refreshed twice more, so every token in s.tokens is stale,
	// and presenting any of them revokes the session. Shuffle the tokens so that, across
	// many sessions, the revocation is triggered by tokens of every age.
	staleTokens := slices.Clone(s.tokens)
	rand.Shuffle(len(staleTokens), func(i, j int) { staleTokens[i], staleTokens[j] = staleTokens[j], staleTokens[i] })
	for _, token := range staleTokens {
		if res := l.presentWithRetry(s, token); !res.invalid {
			l.fail("stale token %d of %d was accepted", slices.Index(s.tokens, token)+1, len(staleTokens))
		}
	}
	return false
}

// checkLoss reports whether the lost session s was created within a loss window. If it was
// not, checkLoss records a failure.
func (l *load) checkLoss(s *session) bool {
	if slices.ContainsFunc(l.outages, func(o *outage) bool { return o.mayHaveLost(s) }) {
		return true
	}
	l.fail("session created between %v and %v, outside any loss window, was lost after %d refreshes", s.requestedAt.Format(time.StampMicro), s.createdAt.Format(time.StampMicro), len(s.tokens)-1)
	return false
}

// presentWithRetry presents a refresh token until it is accepted or rejected.
func (l *load) presentWithRetry(s *session, token string) result {
	tick := time.NewTicker(requestInterval)
	defer tick.Stop()
	for range 250 { // at least 12 seconds
		if res := l.present(s, token, rand.IntN(len(l.replicas))); res != (result{}) {
			return res
		}
		<-tick.C
	}
	l.fail("refresh token was neither accepted nor rejected within 12 seconds")
	return result{}
}
