package refresh_test

import (
	"errors"
	"sync"

	"signet/refresh"
)

// concurrencyTests cover concurrent refreshes with the same token.
var concurrencyTests = map[string]func(*fixture){
	"ConcurrentRefreshesShareOneSuccessor": concurrentRefreshes,
	"ConcurrentRefreshesWithoutGrace":      concurrentRefreshesWithoutGrace,
	"ConcurrentReplaysAreReportedOnce":     concurrentReplays,
	"RefreshRacesWithRevoke":               refreshRacesWithRevoke,
}

// A refreshResult is the outcome of one refresh.
type refreshResult struct {
	token string // the new token
	err   error
}

// refreshConcurrently refreshes token from 64 goroutines simultaneously.
func (f *fixture) refreshConcurrently(token string) []refreshResult {
	const callers = 64
	results := make([]refreshResult, callers)
	start := make(chan struct{})
	var wg sync.WaitGroup
	for i := range results {
		wg.Go(func() {
			<-start
			results[i].token, _, results[i].err = f.refresh(token)
		})
	}
	close(start)
	wg.Wait()
	return results
}

// Within the grace period, concurrent refreshes all get the same token and advance the
// generation only once.
func concurrentRefreshes(f *fixture) {
	const rounds = 4
	token, session := f.create()
	for round := range rounds {
		results := f.refreshConcurrently(token)
		successor := results[0].token
		for _, r := range results {
			if r.err != nil {
				f.t.Fatalf("round %d: %v", round, r.err)
			}
			if r.token != successor {
				f.t.Fatalf("round %d: two callers got different tokens", round)
			}
		}
		token = successor
	}
	next, finalSession := f.mustRefresh(token)
	const want = 1 + rounds + 1 // the initial token, one per round, and this refresh
	if finalSession.Generation != want {
		f.t.Fatalf("got generation %d after %d rounds and one refresh, want %d", finalSession.Generation, rounds, want)
	}
	f.wantActive(session.SID)
	f.mustRefresh(next)
}

// Without a grace period, only one caller succeeds. The other attempts are treated as
// reuse, which revokes the session and is reported once.
func concurrentRefreshesWithoutGrace(f *fixture) {
	f.configure(func(c *refresh.Config) { c.Grace = 0 })
	token, session := f.create()
	successes := 0
	for _, r := range f.refreshConcurrently(token) {
		if r.err == nil {
			successes++
			continue
		}
		if cause := causeOf(r.err); cause != refresh.CauseReuse && cause != refresh.CauseRevoked {
			f.t.Fatalf("got error %v, want cause reuse or revoked", r.err)
		}
	}
	if successes != 1 {
		f.t.Fatalf("%d callers got a token, want 1", successes)
	}
	f.wantEvents(refresh.EventReuse)
	f.wantInactive(session.SID)
}

// Concurrent replays of an old token are all rejected, and the reuse is reported only once.
func concurrentReplays(f *fixture) {
	tokens, session := f.createGenerations(4)
	for _, r := range f.refreshConcurrently(tokens[0]) {
		if !errors.Is(r.err, refresh.ErrInvalid) {
			f.t.Fatalf("got error %v, want ErrInvalid", r.err)
		}
	}
	f.wantEvents(refresh.EventReuse)
	f.wantInactive(session.SID)
}

// After a revocation, no token is accepted, not even one issued by a concurrent refresh.
func refreshRacesWithRevoke(f *fixture) {
	const iterations = 100 // to hit many different interleavings

	for range iterations {
		token, session := f.create()
		newest := token

		started := make(chan struct{})
		var wg sync.WaitGroup
		wg.Go(func() {
			close(started)
			for {
				next, _, err := f.refresh(newest)
				if errors.Is(err, refresh.ErrInvalid) {
					return
				}
				if err != nil {
					f.t.Errorf("refreshing during a revocation: %v", err)
					return
				}
				newest = next
			}
		})

		<-started
		if _, err := f.store.RevokeToken(f.ctx(), token, client, false); err != nil {
			f.t.Fatalf("revoking: %v", err)
		}

		f.wantInactive(session.SID)
		wg.Wait()
		f.wantRejected(newest, refresh.CauseRevoked)
		f.wantRejected(token, refresh.CauseRevoked)
	}

	f.wantNoEvents()
}
