package refresh_test

import (
	"time"

	"signet/refresh"
)

// rollbackTests cover session records that have reverted to an older generation than the
// client's token.
var rollbackTests = map[string]func(*fixture){
	"RollsForwardAfterFailover": rollsForward,
	"RejectsAfterRestore":       rejectsAfterRestore,
	"AcceptRollbackUntil":       acceptRollbackUntil,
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

// If a failover loses up to two refreshes, the client's token is still accepted and an event is
// reported. The case with no lost refreshes serves as a control.
func rollsForward(f *fixture) {
	for _, lost := range []int{0, 1, 2} {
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

// A gap of more than two generations suggests a restore from backup rather than a failover,
// so the session is revoked and an event is reported.
func rejectsAfterRestore(f *fixture) {
	for _, lost := range []int{3, 7} {
		token, sid := f.rollBack(lost)
		f.wantRejected(token, refresh.CauseRolledBack)
		f.wantEvents(refresh.EventRolledBack)
		f.wantInactive(sid)
		f.wantRejected(token, refresh.CauseRevoked)
	}
}

// Until Config.AcceptRollbackUntil, a record may lag the token by any number of
// generations.
func acceptRollbackUntil(f *fixture) {
	now := f.serverNow()
	f.configure(func(c *refresh.Config) { c.AcceptRollbackUntil = now.Add(time.Hour) })
	token, _ := f.rollBack(9)
	f.mustRefresh(token)
	f.wantEvents(refresh.EventRollForward)

	f.configure(func(c *refresh.Config) { c.AcceptRollbackUntil = now.Add(-time.Second) })
	token, _ = f.rollBack(9)
	f.wantRejected(token, refresh.CauseRolledBack)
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
