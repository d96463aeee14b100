package refresh_test

import (
	"errors"
	"slices"
	"strings"
	"time"

	"signet/refresh"
	"signet/testutil/expect"
)

// historyTests cover why sessions ended.
var historyTests = map[string]func(*fixture){
	"EachEndingIsNamed":           eachEndingIsNamed,
	"FirstEndingWins":             firstEndingWins,
	"EndingOutlastsItsSession":    endingOutlastsSession,
	"EndingsAreLimited":           endingsAreLimited,
	"OldEndingsAreHiddenAndFreed": oldEndingsAreFreed,
	"TimeoutStoresNothing":        timeoutStoresNothing,
	"CopiedRevocationHasNoCause":  copiedRevocationHasNoCause,
	"LoweredLimitIsCounted":       loweredLimitIsCounted,
}

// endings returns the name of each session's ending by sid, or "active".
func (f *fixture) endings(subject string) map[string]string {
	f.t.Helper()
	fates, err := f.store.History(f.ctx(), refresh.Owner{Subject: subject}, 0)
	f.must(err)
	names := map[string]string{}
	for _, fate := range fates {
		if names[fate.SID] = "active"; fate.Ending != nil {
			names[fate.SID] = fate.Ending.String()
		}
	}
	expect.Equal(f.t, "number of distinct sessions", len(names), len(fates))
	return names
}

func (f *fixture) wantEnding(token string, want refresh.Ending) {
	f.t.Helper()
	_, _, err := f.refresh(token)
	if rejection, ok := errors.AsType[*refresh.RejectionError](err); !ok || rejection.Ending != want {
		f.t.Errorf("got %#v, want a rejection with the ending %s", err, want)
	}
}

func (f *fixture) becomeOperator() { f.configure(func(c *refresh.Config) { c.Operator = true }) }

func eachEndingIsNamed(f *fixture) {
	alice := f.uniqueName("alice")
	tokens, sids := f.login(alice, 5)
	const logout, provider, reuse, operator, active = 0, 1, 2, 3, 4

	_, err := f.store.RevokeToken(f.ctx(), tokens[logout], client, false)
	f.must(err)

	login := refresh.Login{Names: []string{f.uniqueName("login")}, SignedAt: f.serverNow()}
	session := refresh.Session{SID: sids[provider], Subject: alice, ClientID: client, ExpiresAt: f.serverNow().Add(longTime)}
	_, err = f.store.AddLogin(f.ctx(), &session, login)
	f.must(err)
	_, err = f.store.RevokeLogin(f.ctx(), refresh.Logout{Name: login.Names[0], Until: login.SignedAt})
	f.must(err)

	second, _ := f.mustRefresh(tokens[reuse])
	newest, _ := f.mustRefresh(second)
	f.wantEnding(tokens[reuse], refresh.EndingReuse)

	f.becomeOperator()
	_, err = f.store.Revoke(f.ctx(), sids[operator], refresh.Owner{})
	f.must(err)

	expect.Equal(f.t, "endings", f.endings(alice), map[string]string{
		sids[logout]: "logout", sids[provider]: "provider_logout", sids[reuse]: "reuse", sids[operator]: "operator", sids[active]: "active",
	})
	f.wantEnding(tokens[logout], refresh.EndingLogout)
	f.wantEnding(tokens[provider], refresh.EndingProvider)
	f.wantEnding(newest, refresh.EndingReuse)
	f.wantEnding(tokens[operator], refresh.EndingOperator)
}

// Applications log out after a rejected refresh, and operators repeat their commands.
func firstEndingWins(f *fixture) {
	alice := f.uniqueName("alice")
	tokens, sids := f.login(alice, 2)
	f.must(f.harness.Redis.Del(f.ctx(), recordKey(sids[1])).Err())
	f.becomeOperator()
	f.revokeAll(refresh.Owner{Subject: alice}, 1)

	f.configure(func(*refresh.Config) {})
	for i := range tokens {
		_, err := f.store.RevokeToken(f.ctx(), tokens[i], client, false)
		f.must(err)
		_, err = f.store.Revoke(f.ctx(), sids[i], refresh.Owner{})
		f.must(err)
	}

	expect.Equal(f.t, "endings", f.endings(alice), map[string]string{sids[0]: "operator", sids[1]: "timeout_or_lost"})
	f.wantEnding(tokens[0], refresh.EndingOperator)
}

// Revoking a client that has filled Redis frees the tombstones as soon as before, and adds no key.
func endingOutlastsSession(f *fixture) {
	session := newSession()
	session.Subject, session.ClientID = f.uniqueName("alice"), "spiffe://example.com/namespace/shop/account/login"
	session.ExpiresAt = f.serverNow().Add(longTime)
	_, stored := f.createAs(f.t, session)
	f.becomeOperator()
	began := f.serverNow().Truncate(time.Second)
	f.revokeAll(refresh.Owner{ClientID: session.ClientID}, 1)

	if ttl := f.harness.Redis.PTTL(f.ctx(), recordKey(stored.SID)).Val(); ttl > time.Hour {
		f.t.Errorf("the tombstone lasts %v, want at most an hour", ttl)
	}
	index := subjectIndex(session.Subject)
	if ttl := f.harness.Redis.PTTL(f.ctx(), index).Val(); ttl < refresh.HistoryPeriod-longTime {
		f.t.Errorf("the note lasts %v, want three days", ttl)
	}
	if notes := f.harness.Redis.ZRange(f.ctx(), index, 0, -1).Val(); len(notes) != 1 || len(notes[0]) > 64 {
		f.t.Errorf("got %q, want one note that Redis stores compactly", notes)
	}

	f.must(f.harness.Redis.Del(f.ctx(), recordKey(stored.SID)).Err())
	fates, err := f.store.History(f.ctx(), refresh.Owner{Subject: session.Subject, ClientID: session.ClientID}, 0)
	f.must(err)
	if len(fates) != 1 || fates[0].EndedAt.Before(began) || fates[0].EndedAt.After(f.serverNow()) {
		f.t.Fatalf("got %v, want one session that ended just now", fates)
	}
	expect.Equal(f.t, "fate", fates[0], refresh.Fate{
		SID: stored.SID, ClientID: "spiffe://exa...ce/shop/account/login", Subject: session.Subject,
		CreatedAt: stored.CreatedAt.Truncate(time.Second), EndedAt: fates[0].EndedAt, Ending: new(refresh.EndingOperator),
	})

	fates, err = f.store.History(f.ctx(), refresh.Owner{Subject: session.Subject, ClientID: "other"}, 0)
	f.must(err)
	expect.Equal(f.t, "fates at another client", len(fates), 0)
}

func endingsAreLimited(f *fixture) {
	alice := f.uniqueName("alice")
	f.login(alice, refresh.MaxEndings+5)
	f.revokeAll(refresh.Owner{Subject: alice}, refresh.MaxEndings+5)
	expect.Equal(f.t, "notes", f.harness.Redis.ZCard(f.ctx(), subjectIndex(alice)).Val(), refresh.MaxEndings)
	f.wantListed(alice, nil)
}

func oldEndingsAreFreed(f *fixture) {
	alice := f.uniqueName("alice")
	index := subjectIndex(alice)
	_, sids := f.login(alice, 2)
	f.revokeAll(refresh.Owner{Subject: alice}, 2)
	notes := f.harness.Redis.ZRange(f.ctx(), index, 0, -1).Val()
	old := notes[slices.IndexFunc(notes, func(note string) bool { return strings.HasPrefix(note, sids[0]) })]
	f.must(f.harness.Redis.ZIncrBy(f.ctx(), index, float64((refresh.HistoryPeriod + time.Minute).Milliseconds()), old).Err())
	expect.Equal(f.t, "endings", f.endings(alice), map[string]string{sids[1]: "logout"})

	_, newest := f.login(alice, 1)
	expect.Equal(f.t, "endings after a login", f.endings(alice), map[string]string{sids[1]: "logout", newest[0]: "active"})
	expect.Equal(f.t, "members", f.harness.Redis.ZCard(f.ctx(), index).Val(), 2)
}

func timeoutStoresNothing(f *fixture) {
	session := newSession()
	session.Subject, session.ExpiresAt = f.uniqueName("alice"), f.serverNow().Add(longTime)
	_, stored := f.createAs(f.t, session)
	if ttl := f.harness.Redis.PTTL(f.ctx(), subjectIndex(session.Subject)).Val(); ttl > longTime {
		f.t.Errorf("the index lasts %v, want no longer than its session", ttl)
	}

	f.must(f.harness.Redis.Del(f.ctx(), recordKey(stored.SID)).Err())
	expect.Equal(f.t, "endings", f.endings(session.Subject), map[string]string{stored.SID: "timeout_or_lost"})
}

// The log has only a revoked-before time. Neither a refresh nor a later command knows more.
func copiedRevocationHasNoCause(f *fixture) {
	alice := f.uniqueName("alice")
	tokens, sids := f.login(alice, 3)
	f.must(f.harness.Redis.Set(f.ctx(), "signet:nu:"+hashTag(alice), f.serverNow().UnixMilli(), longTime).Err())
	f.must(f.harness.Redis.Del(f.ctx(), recordKey(sids[2])).Err()) // before the revocation or after it
	want := map[string]string{sids[0]: "revoked", sids[1]: "revoked", sids[2]: "revoked_or_missing"}
	expect.Equal(f.t, "endings", f.endings(alice), want)

	f.must(f.harness.Redis.ZRem(f.ctx(), subjectIndex(alice), sids[2]).Err())
	delete(want, sids[2])
	f.wantEnding(tokens[0], refresh.EndingRevoked)
	f.becomeOperator()
	f.revokeAll(refresh.Owner{Subject: alice}, 0)
	expect.Equal(f.t, "endings after a command", f.endings(alice), want)
	if ttl := f.harness.Redis.PTTL(f.ctx(), recordKey(sids[0])).Val(); ttl < refresh.HistoryPeriod-longTime {
		f.t.Errorf("the tombstone without a note lasts %v, want three days", ttl)
	}
}

// Restoring the limit would bring the session back, so the revocation does end it.
func loweredLimitIsCounted(f *fixture) {
	alice := f.uniqueName("alice")
	_, sids := f.login(alice, 1)
	f.configure(func(c *refresh.Config) {
		c.Limit = func(s refresh.Session) refresh.Session {
			s.IdleExpiresAt = s.CreatedAt
			return s
		}
	})
	f.wantListed(alice, nil)
	expect.Equal(f.t, "endings", f.endings(alice), map[string]string{sids[0]: "not_allowed"})
	f.revokeAll(refresh.Owner{Subject: alice}, 1)
}
