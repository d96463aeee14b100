package refresh_test

import (
	"signet/refresh"
)

// rollbackTests cover session records that have reverted to an older generation than the
// client's token.
var rollbackTests = map[string]func(*fixture){
	"RollsForwardAfterFailover": rollsForward,
	"RetriesLostRefresh":        retriesLostRefresh,
}

// rollBack creates a session, refreshes it n times and then restores its original record.
// It returns the newest token and the session ID.
func (f *fixture) rollBack(n int) (newest, sid string) {
	f.t.Helper()
	token, session := f.create()
	first := f.readRecord(f.t, session.SID)
	for range n {
		token, _ = f.mustRefresh(token)
	}
	f.writeRecord(f.t, session.SID, first)
	f.takeEvents()
	return token, session.SID
}

// If a failover or a restore loses refreshes, the client's token is still accepted and an event is
// reported. The case with no lost refreshes serves as a control.
func rollsForward(f *fixture) {
	for _, lost := range []int{0, 1, 2, 3, 40} {
		token, sid := f.rollBack(lost)
		next, session := f.mustRefresh(token)
		want := uint32(1 + lost + 1) // the initial token, the lost ones, and this refresh
		if session.Generation != want {
			f.t.Fatalf("got generation %d after losing %d refreshes, want %d", session.Generation, lost, want)
		}
		if lost == 0 {
			f.wantNoEvents()
		} else {
			f.wantEvents(refresh.EventRollForward)
		}
		f.wantActive(sid)
		if retryToken, _ := f.mustRefresh(token); retryToken != next {
			f.t.Fatalf("retry after rolling forward got a different token")
		}
		f.mustRefresh(next)
		f.takeEvents()
	}
}

// If the client misses the response to a refresh and Redis also loses that refresh, the
// retry looks like an ordinary refresh and yields the same token.
func retriesLostRefresh(f *fixture) {
	token, session := f.create()
	before := f.readRecord(f.t, session.SID)
	next, _ := f.mustRefresh(token)
	f.writeRecord(f.t, session.SID, before)
	if retryToken, _ := f.mustRefresh(token); retryToken != next {
		f.t.Fatalf("retry got a different token")
	}
	f.wantNoEvents()
}
