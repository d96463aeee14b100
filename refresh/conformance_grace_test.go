package refresh_test

import (
	"time"

	"signet/refresh"
	"signet/testutil/expect"
)

// graceTests cover the grace period, in which a client may retry a refresh with the same token.
var graceTests = map[string]func(*fixture){
	"GraceReturnsSameToken":        graceReturnsSameToken,
	"GraceExpires":                 graceExpires,
	"ZeroGraceAllowsNoRetry":       zeroGraceAllowsNoRetry,
	"GraceInEveryGeneration":       graceInEveryGeneration,
	"GraceIgnoresUnusedByte":       graceIgnoresUnusedByte,
	"GraceIsEvaluatedAtCheck":      graceEvaluatedAtCheck,
	"GraceForConcurrentChecks":     graceForConcurrentChecks,
	"GraceDoesNotExtendIdleExpiry": graceDoesNotExtendIdleExpiry,
	"GraceKeepsMACKeyVersion":      graceKeepsVersion,
}

// Every retry within the grace period gets the same token, and the session stays active.
func graceReturnsSameToken(f *fixture) {
	token, session := f.create()
	next, _ := f.mustRefresh(token)
	for range 5 {
		retryToken, afterRetry := f.mustRefresh(token)
		if retryToken != next || afterRetry.Generation != 2 {
			f.t.Fatalf("retry got a different token, of generation %d", afterRetry.Generation)
		}
		f.wantEvents(refresh.EventGrace)
	}
	f.wantActive(session.SID)
	f.mustRefresh(next)
}

// A retry after the grace period is treated as reuse and revokes the session.
func graceExpires(f *fixture) {
	f.configure(func(c *refresh.Config) { c.Grace = f.harness.TimeUnit })
	token, session := f.create()
	next, _ := f.mustRefresh(token)
	remaining := f.harness.TimeUnit
	if f.harness.HasFakeClock { // only a fake clock can stop 1 ms before the grace period ends
		f.harness.Advance(remaining - time.Millisecond)
		remaining = time.Millisecond
		if retryToken, _ := f.mustRefresh(token); retryToken != next {
			f.t.Fatalf("retry got a different token")
		}
		f.wantEvents(refresh.EventGrace)
	}
	f.harness.Advance(remaining)
	f.wantRejected(token, refresh.CauseReuse)
	f.wantEvents(refresh.EventReuse)
	f.wantInactive(session.SID)
	f.wantRejected(next, refresh.CauseRevoked)
}

// Without a grace period, even the first retry is treated as reuse.
func zeroGraceAllowsNoRetry(f *fixture) {
	f.configure(func(c *refresh.Config) { c.Grace = 0 })
	tokens, _ := f.createGenerations(2)
	f.wantRejected(tokens[0], refresh.CauseReuse)
	f.wantRejected(tokens[1], refresh.CauseRevoked)
	f.wantEvents(refresh.EventReuse)
}

// Simulate four browser tabs that all refresh whenever their access token expires. In every
// round they must all get the same token, and the retries must not change the session
// record.
func graceInEveryGeneration(f *fixture) {
	token, session := f.create()
	for range 12 {
		next, _ := f.mustRefresh(token)
		before := f.readRecord(f.t, session.SID)
		for range 3 {
			if retryToken, _ := f.mustRefresh(token); retryToken != next {
				f.t.Fatalf("retry got a different token")
			}
		}
		if f.readRecord(f.t, session.SID) != before {
			f.t.Errorf("retry changed the record")
		}
		token = next
	}
}

// Signet 0.1.0 stored a count of retries in the byte that now marks an unserved retry. Whatever
// the count, a retry must get the same token and leave the record alone.
func graceIgnoresUnusedByte(f *fixture) {
	const unusedOffset = 42
	token, session := f.create()
	for _, count := range []byte{0, 1, 2, 3} {
		next, _ := f.mustRefresh(token)
		record := []byte(f.readRecord(f.t, session.SID))
		record[unusedOffset] = count
		f.writeRecord(f.t, session.SID, string(record))

		if retryToken, _ := f.mustRefresh(token); retryToken != next {
			f.t.Fatalf("count %d: retry got a different token", count)
		}
		if f.readRecord(f.t, session.SID) != string(record) {
			f.t.Errorf("count %d: retry changed the record", count)
		}
		token = next
	}
	f.mustRefresh(token)
}

// A refresh has two phases, check and commit. A retry that is checked within the grace
// period succeeds even if slow signing delays its commit past the end of the period.
func graceEvaluatedAtCheck(f *fixture) {
	f.configure(func(c *refresh.Config) { c.Grace = f.harness.TimeUnit })
	token, _ := f.create()
	next, _ := f.mustRefresh(token)
	a := f.mustCheck(token)
	f.harness.Advance(2 * f.harness.TimeUnit)
	retryToken, _, err := f.store.Commit(f.ctx(), a)
	if err != nil {
		f.t.Fatalf("committing: %v", err)
	}
	if retryToken != next {
		f.t.Fatalf("retry got a different token")
	}
}

// If two refreshes are both checked before either commits, the second is treated as a retry
// no matter how short the grace period is, because it was checked before the token was
// rotated.
func graceForConcurrentChecks(f *fixture) {
	f.configure(func(c *refresh.Config) { c.Grace = time.Millisecond })
	token, _ := f.create()
	first, second := f.mustCheck(token), f.mustCheck(token)
	f.harness.Advance(20 * time.Millisecond)
	next, _, err := f.store.Commit(f.ctx(), first)
	if err != nil {
		f.t.Fatalf("first commit: %v", err)
	}
	f.harness.Advance(20 * time.Millisecond)
	retryToken, _, err := f.store.Commit(f.ctx(), second)
	if err != nil {
		f.t.Fatalf("second commit: %v", err)
	}
	if retryToken != next {
		f.t.Fatalf("the two refreshes got different tokens")
	}
	if len(f.events) != 1 {
		f.t.Fatalf("got events %+v, want one", f.events)
	}
	expect.Equal(f.t, "event's Kind", f.events[0].Kind, refresh.EventGrace)
	expect.Equal(f.t, "event's Generation", f.events[0].Generation, 2)
	expect.Equal(f.t, "event's Presented", f.events[0].Presented, 1)
}

// A retry changes neither the idle expiry nor the last-used time.
func graceDoesNotExtendIdleExpiry(f *fixture) {
	token, _ := f.create()
	_, afterRefresh := f.mustRefresh(token)
	f.harness.Advance(20 * time.Millisecond)
	_, afterRetry := f.mustRefresh(token)
	if !afterRetry.IdleExpiresAt.Equal(afterRefresh.IdleExpiresAt) || !afterRetry.LastUsedAt.Equal(afterRefresh.LastUsedAt) {
		f.t.Fatalf("retry moved the idle expiry from %v to %v", afterRefresh.IdleExpiresAt, afterRetry.IdleExpiresAt)
	}
}

// A retry gets the same token even if the MAC key has been rotated in the meantime.
func graceKeepsVersion(f *fixture) {
	token, _ := f.create()
	next, _ := f.mustRefresh(token)
	f.keys.Rotate()
	if retryToken, _ := f.mustRefresh(token); retryToken != next {
		f.t.Fatalf("retry got a different token after a MAC key rotation")
	}
	f.mustRefresh(next)
}
