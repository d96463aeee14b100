package refresh_test

import (
	"time"

	"signet/refresh"
)

// expiryTests cover the idle expiry, which each refresh extends, and the fixed absolute expiry.
var expiryTests = map[string]func(*fixture){
	"ExpiresWhenIdle":              expiresWhenIdle,
	"RefreshExtendsIdleExpiry":     refreshExtendsIdleExpiry,
	"AbsoluteExpiry":               absoluteExpiryIsFixed,
	"ExpiresWithoutRedisTTL":       expiresWithoutTTL,
	"CallerCanOnlyShortenLifetime": callerShortensLifetime,
	"TombstoneExpires":             tombstoneExpires,
	"GraceDoesNotOutlastSession":   graceDoesNotOutlastSession,
	"ExpiresBetweenCheckAndCommit": expiresBeforeCommit,
}

// useShortLifetimes sets the idle timeout to two time units (harness.TimeUnit) and the
// absolute lifetime to three. The grace period and tombstone TTL are one unit each.
func (f *fixture) useShortLifetimes() {
	f.configure(func(c *refresh.Config) {
		c.Grace = f.harness.TimeUnit
		c.Idle = 2 * f.harness.TimeUnit
		c.Absolute = 3 * f.harness.TimeUnit
		c.TombstoneTTL = f.harness.TimeUnit
	})
}

// wantExpired checks that token is rejected as expired, with no security event.
func (f *fixture) wantExpired(token string) {
	f.t.Helper()
	_, _, err := f.refresh(token)
	f.wantExpiredError(err)
	f.wantNoEvents()
}

// wantExpiredError checks that err reports an expired session. It also accepts CauseAbsent,
// because Redis may already have deleted the record.
func (f *fixture) wantExpiredError(err error) {
	f.t.Helper()
	if cause := causeOf(err); cause != refresh.CauseExpired && cause != refresh.CauseAbsent {
		f.t.Fatalf("got error %v, want cause expired or absent", err)
	}
}

// An unused session expires exactly at its idle expiry.
func expiresWhenIdle(f *fixture) {
	f.useShortLifetimes()
	token, session := f.create()
	f.harness.Advance(2 * f.harness.TimeUnit)
	f.wantExpired(token)
	f.wantInactive(session.SID)
}

// A refresh extends both the idle expiry and the record's TTL.
func refreshExtendsIdleExpiry(f *fixture) {
	token, session := f.create()
	f.harness.Advance(f.harness.TimeUnit)
	_, refreshed := f.mustRefresh(token)
	if extension := refreshed.IdleExpiresAt.Sub(session.IdleExpiresAt); extension < f.harness.TimeUnit {
		f.t.Errorf("idle expiry moved by %v, want at least %v", extension, f.harness.TimeUnit)
	}
	ttl := f.harness.Redis.PTTL(f.ctx(), recordKey(session.SID)).Val()
	deletedAt := f.serverNow().Add(ttl)
	tolerance := f.harness.TimeUnit / 2 // a real clock advances between the two commands
	if gap := refreshed.IdleExpiresAt.Sub(deletedAt); gap > tolerance {
		f.t.Errorf("the record expires %v earlier than the session", gap)
	}
}

// A refresh cannot extend a session beyond its absolute expiry.
func absoluteExpiryIsFixed(f *fixture) {
	f.useShortLifetimes()
	token, _ := f.create()
	f.harness.Advance(f.harness.TimeUnit)
	token, session := f.mustRefresh(token)
	if !session.IdleExpiresAt.Equal(session.ExpiresAt) {
		f.t.Fatalf("got idle expiry %v, want the absolute expiry %v", session.IdleExpiresAt, session.ExpiresAt)
	}
	f.harness.Advance(2 * f.harness.TimeUnit)
	f.wantExpired(token)
	f.wantInactive(session.SID)
}

// A session still expires if PERSIST has removed its record's TTL.
func expiresWithoutTTL(f *fixture) {
	f.useShortLifetimes()
	token, session := f.create()
	if err := f.harness.Redis.Persist(f.ctx(), recordKey(session.SID)).Err(); err != nil {
		f.t.Fatalf("removing the TTL: %v", err)
	}
	f.harness.Advance(2 * f.harness.TimeUnit)
	f.wantRejected(token, refresh.CauseExpired)
	f.wantInactive(session.SID)
	_, err := f.store.Inspect(f.ctx(), token, client)
	f.wantCause(err, refresh.CauseExpired)
}

// Passing ExpiresAt to Create can shorten a session but not extend it. A time in the past
// is an error.
func callerShortensLifetime(f *fixture) {
	const defaultLifetime = 72 * time.Hour // the suite's Config.Absolute
	now := f.serverNow()
	session := newSession()

	session.ExpiresAt = now.Add(time.Hour).Truncate(time.Millisecond)
	_, stored := f.createAs(f.t, session)
	if !stored.ExpiresAt.Equal(session.ExpiresAt) || !stored.IdleExpiresAt.Equal(session.ExpiresAt) {
		f.t.Fatalf("got absolute expiry %v and idle expiry %v, want %v for both", stored.ExpiresAt, stored.IdleExpiresAt, session.ExpiresAt)
	}

	session.ExpiresAt = now.Add(1000 * time.Hour)
	_, stored = f.createAs(f.t, session)
	if lifetime := stored.ExpiresAt.Sub(stored.CreatedAt); lifetime != defaultLifetime {
		f.t.Fatalf("got lifetime %v, want the default %v", lifetime, defaultLifetime)
	}

	session.ExpiresAt = now.Add(-time.Second)
	if _, _, err := f.store.Create(f.ctx(), refresh.Family{1}, session); err == nil {
		f.t.Fatalf("Create accepted an expiry in the past")
	}
}

// A tombstone expires after Config.TombstoneTTL.
func tombstoneExpires(f *fixture) {
	f.useShortLifetimes()
	token, session := f.create()
	if _, err := f.store.Revoke(f.ctx(), session.SID, refresh.Owner{}); err != nil {
		f.t.Fatalf("revoking: %v", err)
	}
	f.wantRejected(token, refresh.CauseRevoked)
	// Wait an extra millisecond, because Redis keeps a key until just after it expires.
	f.harness.Advance(f.harness.TimeUnit + time.Millisecond)
	f.wantRejected(token, refresh.CauseAbsent)
}

// The grace period does not outlast the session's idle expiry.
func graceDoesNotOutlastSession(f *fixture) {
	f.configure(func(c *refresh.Config) {
		c.Grace = 10 * f.harness.TimeUnit
		c.Idle = f.harness.TimeUnit
		c.Absolute = 5 * f.harness.TimeUnit
	})
	token, _ := f.create()
	f.mustRefresh(token)
	f.harness.Advance(f.harness.TimeUnit)
	f.wantExpired(token)
}

// Commit fails if the session has expired since the call to Check.
func expiresBeforeCommit(f *fixture) {
	f.useShortLifetimes()
	token, _ := f.create()
	a := f.mustCheck(token)
	f.harness.Advance(2 * f.harness.TimeUnit)
	_, _, err := f.store.Commit(f.ctx(), a)
	f.wantExpiredError(err)
}
