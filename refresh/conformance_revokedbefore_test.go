package refresh_test

import (
	"context"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
	"signet/testutil/expect"
)

// revokedBeforeTests cover RevokeAll and the revoked-before times that it sets. A
// revoked-before time revokes all earlier sessions of an owner: a subject, a client, or a
// subject-client pair.
var revokedBeforeTests = map[string]func(*fixture){
	"RevokedBeforeCoversUnindexedSessions": coversUnindexedSessions,
	"RevokedBeforeSurvivesRollback":        survivesRollback,
	"RevokedBeforeDeniesAccessTokens":      deniesAccessTokens,
	"RevokeClientDeniesExchangedTokens":    revokeClientDeniesExchangedTokens,
	"RevokeSubjectDeniesExchangedTokens":   revokeSubjectDeniesExchangedTokens,
	"RevokedBeforeIsScopedToOwner":         revokedBeforeIsScopedToOwner,
	"RevokedBeforeOutlivesItsSessions":     outlivesSessions,
	"RevokedBeforeForged":                  revokedBeforeForged,
	"RevokedBeforeUnreadable":              revokedBeforeUnreadable,
	"RevokeAllNearDeadline":                revokeAllNearDeadline,
	"RevokeAllWithUnreadableRecords":       revokeAllWithUnreadableRecords,
	"RevokeAllDuringRefreshes":             revokeAllDuringRefreshes,
	"RevokeAllAfterFailedRead":             revokeAllAfterFailedRead,
	"RevokeAllWhileEntriesAreRemoved":      revokeAllWhileEntriesAreRemoved,
	"RevokeChecksOwner":                    revokeChecksOwner,
	"RevokeAllCoversFutureSessions":        coversFutureSessions,
	"RevokeAllWithinOneMillisecond":        revokeAllRepeatedly,
}

func (f *fixture) loginToClient(subject, clientID string) (token string, stored refresh.Session) {
	f.t.Helper()
	session := newSession()
	session.Subject, session.ClientID = subject, clientID
	return f.createAs(f.t, session)
}

func accessToken(s refresh.Session) refresh.AccessToken {
	return refresh.AccessToken{SID: s.SID, Subject: s.Subject, ClientID: s.ClientID}
}

func revokedBeforeKey(o refresh.Owner) string {
	switch {
	case o.Subject == "":
		return "signet:nc:" + hashTag(o.ClientID)
	case o.ClientID == "":
		return "signet:nu:" + hashTag(o.Subject)
	default:
		return "signet:np:" + hashTag(o.Subject) + strings.Trim(hashTag(o.ClientID), "{}")
	}
}

const numOwnerKinds = 3

// ownersOf returns the owners that match s: its subject, its client, and the two combined.
func ownersOf(s refresh.Session) [numOwnerKinds]refresh.Owner {
	return [numOwnerKinds]refresh.Owner{
		{Subject: s.Subject},
		{ClientID: s.ClientID},
		{Subject: s.Subject, ClientID: s.ClientID},
	}
}

func (f *fixture) revokeAll(o refresh.Owner, want int) {
	f.t.Helper()
	if n, _, err := f.store.RevokeAll(f.ctx(), o); err != nil || n != want {
		f.t.Fatalf("revoked %d sessions, %v; want %d", n, err, want)
	}
}

// In a cluster, a failover can lose a session's index entries but keep its record. The
// revoked-before time must still apply to that session. RevokeAll cannot find the record,
// so the tombstone is written by the next refresh instead.
func coversUnindexedSessions(f *fixture) {
	for i := range numOwnerKinds {
		token, session := f.loginToClient(f.uniqueName("alice"), f.uniqueName("web"))
		f.harness.Redis.Del(f.ctx(), subjectIndex(session.Subject), clientIndex(session.ClientID))
		f.revokeAll(ownersOf(session)[i], 0)
		f.wantDenied(accessToken(session))
		_, err := f.store.Inspect(f.ctx(), token, session.ClientID)
		f.wantCause(err, refresh.CauseRevoked)
		_, _, err = f.refreshAs(f.ctx(), token, session.ClientID)
		f.wantCause(err, refresh.CauseRevoked)
		if !f.hasTombstone(session.SID) {
			f.t.Fatalf("the refresh did not write a tombstone")
		}
	}
}

func (f *fixture) hasTombstone(sid string) bool {
	f.t.Helper()
	return strings.HasPrefix(f.readRecord(f.t, sid), "1r")
}

// A session stays revoked even if a failover restores its old record. The subject can log
// in again immediately.
func survivesRollback(f *fixture) {
	for i := range numOwnerKinds {
		token, session := f.loginToClient(f.uniqueName("alice"), f.uniqueName("web"))
		before := f.readRecord(f.t, session.SID)
		f.revokeAll(ownersOf(session)[i], 1)
		f.writeRecord(f.t, session.SID, before)
		_, _, err := f.refreshAs(f.ctx(), token, session.ClientID)
		f.wantCause(err, refresh.CauseRevoked)

		f.writeRecord(f.t, session.SID, before) // restore it again, because the refresh wrote a tombstone
		f.wantDenied(accessToken(session))
		if listed := sidsOf(f.listAllPages(refresh.Owner{Subject: session.Subject}, 0)); len(listed) != 0 {
			f.t.Fatalf("listed %v, want no session", listed)
		}

		newToken, newSession := f.loginToClient(session.Subject, session.ClientID)
		f.wantAccepted(accessToken(newSession))
		if _, _, err := f.refreshAs(f.ctx(), newToken, session.ClientID); err != nil {
			f.t.Fatalf("refreshing the new session: %v", err)
		}
	}
}

// A sessionless access token is denied even if it was issued up to Config.ClockSkew after the
// revoked-before time, since the issuing host's clock may be ahead.
func deniesAccessTokens(f *fixture) {
	const skew = 5 * time.Second
	f.configure(func(c *refresh.Config) { c.ClockSkew = skew })
	for i := range numOwnerKinds {
		subject, clientID := f.uniqueName("alice"), f.uniqueName("web")
		tokenIssuedAt := func(iat time.Time) refresh.AccessToken {
			return refresh.AccessToken{Subject: subject, ClientID: clientID, IssuedAt: iat.Truncate(time.Second)}
		}
		now := f.serverNow()
		f.wantAccepted(tokenIssuedAt(now))
		f.revokeAll(ownersOf(refresh.Session{Subject: subject, ClientID: clientID})[i], 0) // there are no sessions
		f.wantDenied(tokenIssuedAt(now.Add(-time.Hour)))
		f.wantDenied(tokenIssuedAt(now))
		f.wantDenied(tokenIssuedAt(now.Add(skew)))
		f.wantAccepted(tokenIssuedAt(f.serverNow().Add(2 * skew)))
	}
}

func exchangedToken(iat time.Time, session refresh.Session, clientID string) refresh.AccessToken {
	return refresh.AccessToken{SID: session.SID, Subject: session.Subject, ClientID: clientID, IssuedAt: iat.Truncate(time.Second)}
}

// Calling RevokeAll for the "shop" client, whether for one user or for all users, denies
// the access tokens that "shop" obtained through token exchange. Users stay logged in to
// the "web" client, and tokens that "shop" later obtains for the same sessions are
// accepted.
func revokeClientDeniesExchangedTokens(f *fixture) {
	const skew = 5 * time.Second
	f.configure(func(c *refresh.Config) { c.ClockSkew = skew })
	for _, onlyForSubject := range []bool{false, true} {
		shop := f.uniqueName("shop")
		_, session := f.loginToClient(f.uniqueName("alice"), f.uniqueName("web"))
		owner := refresh.Owner{ClientID: shop}
		if onlyForSubject {
			owner.Subject = session.Subject
		}
		now := f.serverNow()
		f.wantAccepted(exchangedToken(now, session, shop))
		f.revokeAll(owner, 0) // the shop client has no sessions
		f.wantDenied(exchangedToken(now, session, shop))
		f.wantAccepted(accessToken(session))
		f.wantAccepted(exchangedToken(f.serverNow().Add(2*skew), session, shop))
	}
}

// After a user logs out everywhere and logs in again, exchanged tokens for the new session
// are accepted immediately, while those for the old session are always denied.
func revokeSubjectDeniesExchangedTokens(f *fixture) {
	f.configure(func(c *refresh.Config) { c.ClockSkew = 5 * time.Second })
	alice, web, shop := f.uniqueName("alice"), f.uniqueName("web"), f.uniqueName("shop")
	_, oldSession := f.loginToClient(alice, web)
	f.revokeAll(refresh.Owner{Subject: alice}, 1)
	_, currentSession := f.loginToClient(alice, web)
	f.wantAccepted(exchangedToken(f.serverNow(), currentSession, shop))
	f.wantDenied(exchangedToken(f.serverNow().Add(time.Minute), oldSession, shop))
}

func revokedBeforeIsScopedToOwner(f *fixture) {
	alice, bob := f.uniqueName("alice"), f.uniqueName("bob")
	web, app := f.uniqueName("web"), f.uniqueName("app")
	token, aliceAtWeb := f.loginToClient(alice, web)
	_, aliceAtApp := f.loginToClient(alice, app)
	_, bobAtWeb := f.loginToClient(bob, web)

	f.revokeAll(refresh.Owner{Subject: alice, ClientID: web}, 1)
	f.wantDenied(accessToken(aliceAtWeb))
	f.wantAccepted(accessToken(aliceAtApp))
	f.wantAccepted(accessToken(bobAtWeb))
	_, _, err := f.refreshAs(f.ctx(), token, web)
	f.wantCause(err, refresh.CauseRevoked)

	f.revokeAll(refresh.Owner{ClientID: web}, 1)
	f.wantDenied(accessToken(bobAtWeb))
	f.wantAccepted(accessToken(aliceAtApp))

	f.revokeAll(refresh.Owner{Subject: alice}, 1)
	f.wantDenied(accessToken(aliceAtApp))

	if _, _, err := f.store.RevokeAll(f.ctx(), refresh.Owner{}); err == nil {
		f.t.Fatalf("RevokeAll succeeded without an owner")
	}
}

// The revoked-before key must outlive a 72-hour session even after the configured lifetime
// drops to one hour. Otherwise a failover that restores the record could reactivate the
// session.
func outlivesSessions(f *fixture) {
	owner := refresh.Owner{Subject: f.uniqueName("alice")}
	_, session := f.loginToClient(owner.Subject, client)
	f.configure(func(c *refresh.Config) { c.Absolute, c.Idle = time.Hour, time.Hour })
	f.revokeAll(owner, 1)
	ttl := f.harness.Redis.PTTL(f.ctx(), revokedBeforeKey(owner)).Val()
	if expiry := f.serverNow().Add(ttl); expiry.Before(session.ExpiresAt) || expiry.After(session.ExpiresAt.Add(time.Minute)) {
		f.t.Fatalf("the revoked-before key expires at %v, want the session's expiry, %v", expiry, session.ExpiresAt)
	}
}

// If a revoked-before value is corrupt, the store cannot determine which sessions are
// revoked, so it rejects all of the owner's tokens and logins. Calling RevokeAll repairs
// the value.
func revokedBeforeForged(f *fixture) {
	set := func(value string) func(key string) error {
		return func(key string) error { return f.harness.Redis.Set(f.ctx(), key, value, 0).Err() }
	}

	for name, forge := range map[string]func(key string) error{
		"nan":        set("nan"),
		"hex":        set("0x10"),
		"negative":   set("-5"),
		"word":       set("x"),
		"far future": set("9999999999999"),
		"hash":       func(key string) error { return f.harness.Redis.HSet(f.ctx(), key, "a", "b").Err() },
	} {
		for i := range numOwnerKinds {
			token, session := f.loginToClient(f.uniqueName("alice"), f.uniqueName("web"))
			owner := ownersOf(session)[i]
			if err := forge(revokedBeforeKey(owner)); err != nil {
				f.t.Fatalf("forging: %v", err)
			}

			if _, _, err := f.refreshAs(f.ctx(), token, session.ClientID); err == nil {
				f.t.Fatalf("%s: a refresh succeeded", name)
			}
			if denied, err := f.store.Denied(f.ctx(), accessToken(session)); err == nil && !denied {
				f.t.Fatalf("%s: an access token was accepted", name)
			}

			_, _, err := f.store.Create(f.ctx(), refresh.Family{4}, session)
			f.wantUnavailable(err)
			if _, _, err := f.store.RevokeAll(f.ctx(), owner); err != nil {
				f.t.Fatalf("%s: revoking: %v", name, err)
			}
			newToken, _ := f.loginToClient(session.Subject, session.ClientID)
			if _, _, err := f.refreshAs(f.ctx(), newToken, session.ClientID); err != nil {
				f.t.Fatalf("%s: refreshing the new session: %v", name, err)
			}
		}
	}
}

// If the deadline leaves no time to count the sessions, RevokeAll still revokes them all and
// reports an incomplete count.
func revokeAllNearDeadline(f *fixture) {
	alice := f.uniqueName("alice")
	owner := refresh.Owner{Subject: alice}
	tokens, _ := f.login(alice, 3)
	// RevokeAll stops counting once the deadline is less than twice Config.Timeout away.
	f.configure(func(c *refresh.Config) { c.Timeout = time.Minute })
	ctx, cancel := context.WithTimeout(f.ctx(), time.Minute)
	defer cancel()
	n, more, err := f.store.RevokeAll(ctx, owner)
	if err != nil {
		f.t.Fatalf("first call: %v", err)
	}
	expect.Equal(f.t, "first call: sessions revoked", n, 0)
	expect.Equal(f.t, "first call: more", more, true)
	f.wantRejected(tokens[0], refresh.CauseRevoked)

	f.login(alice, 1)
	n, more, err = f.store.RevokeAll(f.ctx(), owner)
	if err != nil {
		f.t.Fatalf("second call: %v", err)
	}
	expect.Equal(f.t, "second call: sessions revoked", n, 1)
	expect.Equal(f.t, "second call: more", more, false)
	f.wantRejected(tokens[1], refresh.CauseRevoked)
}

// If RevokeAll cannot read the records, it reports an incomplete count rather than an
// error, because the revoked-before time has already revoked the sessions.
func revokeAllWithUnreadableRecords(f *fixture) {
	alice := f.uniqueName("alice")
	owner := refresh.Owner{Subject: alice}
	tokens, sids := f.login(alice, 3)
	f.hooks.failPipelines(isEval)
	n, more, err := f.store.RevokeAll(f.ctx(), owner)
	f.hooks.failPipelines(nil)
	if err != nil {
		f.t.Fatalf("RevokeAll: %v", err)
	}
	expect.Equal(f.t, "RevokeAll: sessions revoked", n, 0)
	expect.Equal(f.t, "RevokeAll: more", more, true)
	for i, token := range tokens {
		if f.hasTombstone(sids[i]) {
			f.t.Fatalf("session %s has a tombstone, so the fault was not injected", sids[i])
		}
		f.wantRejected(token, refresh.CauseRevoked)
	}
	f.revokeAll(owner, 0)
}

// isEval reports whether cmd is an EVAL. Every pipeline that reads or replaces records
// contains one, so passing isEval to failPipelines makes all such pipelines fail.
func isEval(cmd redis.Cmder) bool { return cmd.Name() == "eval" }

// Two refreshes write tombstones after RevokeAll has set the revoked-before time but before it
// counts the sessions. RevokeAll must still count all five sessions exactly once.
func revokeAllDuringRefreshes(f *fixture) {
	alice := f.uniqueName("alice")
	tokens, _ := f.login(alice, 5)
	f.hooks.intercept("", func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
		err := next(ctx, cmd)
		if err != nil {
			return err
		}
		// RevokeAll's first script has just set the revoked-before time.
		f.hooks.stopIntercepting()
		f.wantRejected(tokens[0], refresh.CauseRevoked) //nolint:contextcheck // simulates another caller's request
		f.wantRejected(tokens[3], refresh.CauseRevoked) //nolint:contextcheck // as above
		return nil
	})
	f.revokeAll(refresh.Owner{Subject: alice}, 5)
	f.revokeAll(refresh.Owner{Subject: alice}, 0)
}

// If the revoked-before times cannot be read, the refresh fails without consuming the token.
func revokedBeforeUnreadable(f *fixture) {
	token, _ := f.create()
	f.hooks.failPipelines(func(cmd redis.Cmder) bool { return cmd.Name() == "get" })
	_, _, err := f.refresh(token)
	f.wantUnavailable(err)
	f.hooks.failPipelines(nil)
	if _, session := f.mustRefresh(token); session.Generation != 2 {
		f.t.Errorf("the next refresh got generation %d, want 2", session.Generation)
	}
	f.wantEvents()
}

// RevokeAll retries a failed read. It does not count an old index entry that has no record.
func revokeAllAfterFailedRead(f *fixture) {
	alice := f.uniqueName("alice")
	f.login(alice, 3)
	const longAgo = 1 // Unix milliseconds
	f.setScore(alice, refresh.Family{7}.SID(), longAgo)
	failed := false
	f.hooks.failPipelines(func(redis.Cmder) bool {
		fails := !failed
		failed = true
		return fails
	})
	f.revokeAll(refresh.Owner{Subject: alice}, 3)
}

// RevokeAll must find every session of the "web" client, even if other entries are pruned
// while it pages through the index. Most entries in the index belong to the "app" client.
func revokeAllWhileEntriesAreRemoved(f *fixture) {
	const batchSize, numWebSessions = 500, 3
	alice, web, app := f.uniqueName("alice"), f.uniqueName("web"), f.uniqueName("app")
	var appSIDs []any
	for range batchSize {
		_, session := f.loginToClient(alice, app)
		appSIDs = append(appSIDs, session.SID)
	}
	f.harness.Advance(2 * time.Millisecond) // make the web sessions the newest
	for range numWebSessions {
		f.loginToClient(alice, web)
	}
	removed := false
	// Use the hook to remove entries just before the first pipeline. The hook never injects
	// a failure.
	f.hooks.failPipelines(func(redis.Cmder) bool {
		if !removed {
			removed = true
			f.harness.Redis.ZRem(f.ctx(), subjectIndex(alice), appSIDs[:numWebSessions]...)
		}
		return false
	})
	f.revokeAll(refresh.Owner{Subject: alice, ClientID: web}, numWebSessions)
}

func revokeChecksOwner(f *fixture) {
	token, session := f.loginToClient(f.uniqueName("alice"), f.uniqueName("web"))
	revoke := func(clientID string, want bool) {
		f.t.Helper()
		if got, err := f.store.Revoke(f.ctx(), session.SID, refresh.Owner{ClientID: clientID}); err != nil || got.Revoked != want {
			f.t.Fatalf("as %s: Revoke = %v, %v; want %v", clientID, got.Revoked, err, want)
		}
	}
	revoke("other", false)
	revoke(session.ClientID, true)
	revoke(session.ClientID, false)
	_, _, err := f.refreshAs(f.ctx(), token, session.ClientID)
	f.wantCause(err, refresh.CauseRevoked)
}

// Clock skew between cluster nodes, or a clock that is set back, can put a session's start
// time in the future. RevokeAll must also revoke such a session.
//
// New sessions always start after the revoked-before time, so the test creates such a
// session by temporarily moving that time into the future. It then blocks tombstone writes,
// so that only the revoked-before time set by RevokeAll can revoke the session.
func coversFutureSessions(f *fixture) {
	for i := range numOwnerKinds {
		for _, bySubject := range []bool{true, false} {
			alice, web := f.uniqueName("alice"), f.uniqueName("web")
			owner := refresh.Owner{ClientID: web}
			if bySubject {
				owner = refresh.Owner{Subject: alice}
			}
			futureTime := f.serverNow().Add(time.Minute).UnixMilli()
			if err := f.harness.Redis.Set(f.ctx(), revokedBeforeKey(owner), futureTime, time.Hour).Err(); err != nil {
				f.t.Fatalf("setting a revoked-before time: %v", err)
			}
			token, session := f.loginToClient(alice, web)
			if err := f.harness.Redis.Del(f.ctx(), revokedBeforeKey(owner)).Err(); err != nil {
				f.t.Fatalf("deleting the revoked-before time: %v", err)
			}

			f.hooks.failPipelines(isEval)
			f.revokeAll(ownersOf(session)[i], 0)
			f.hooks.failPipelines(nil)
			f.wantDenied(accessToken(session))
			_, _, err := f.refreshAs(f.ctx(), token, web)
			f.wantCause(err, refresh.CauseRevoked)
		}
	}
}

// Each RevokeAll call must revoke the session that was just created, even when several
// logins and revocations occur in the same millisecond.
func revokeAllRepeatedly(f *fixture) {
	owner := refresh.Owner{Subject: f.uniqueName("alice")}
	for range 20 {
		token, _ := f.loginToClient(owner.Subject, "web")
		if _, _, err := f.store.RevokeAll(f.ctx(), owner); err != nil {
			f.t.Fatalf("revoking: %v", err)
		}
		_, _, err := f.refreshAs(f.ctx(), token, "web")
		f.wantCause(err, refresh.CauseRevoked)
	}
}
