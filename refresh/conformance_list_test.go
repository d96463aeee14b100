package refresh_test

import (
	"encoding/base64"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
	"signet/testutil/expect"
)

var listTests = map[string]func(*fixture){
	"ListIsPagedNewestFirst":        listIsPaged,
	"ListPagesWithinOneMillisecond": listWithinOneMillisecond,
	"ListByOwner":                   listByOwner,
	"ListWithoutKeys":               listWithoutKeys,
	"ListRejectsInvalidCursors":     listRejectsInvalidCursors,
	"ListReturnsAllFields":          listReturnsAllFields,
	"ListSkipsRevokedSessions":      listSkipsRevoked,
	"ListSkipsForgedScores":         listSkipsForgedScores,
	"CountActive":                   countActive,
}

// listAllPages returns every page of the given owner's sessions.
func (f *fixture) listAllPages(o refresh.Owner, limit int) [][]refresh.Session {
	f.t.Helper()
	const maxPages = 1000
	var all [][]refresh.Session
	cursor := ""
	for range maxPages {
		page, next, err := f.store.List(f.ctx(), refresh.ListRequest{Owner: o, Limit: limit, Cursor: cursor})
		if err != nil {
			f.t.Fatalf("listing: %v", err)
		}
		all = append(all, page)
		if next == "" {
			return all
		}
		cursor = next
	}
	f.t.Fatalf("listing did not finish after %d pages", maxPages)
	return nil
}

// sidsOf returns the session IDs from all pages, in order.
func sidsOf(pages [][]refresh.Session) []string {
	var sids []string
	for _, page := range pages {
		for _, s := range page {
			sids = append(sids, s.SID)
		}
	}
	return sids
}

// With any limit, each session is listed once, newest first, and the first page is full.
func listIsPaged(f *fixture) {
	const sessions = 7
	alice := f.uniqueName("alice")
	var want []string
	for range sessions {
		_, sids := f.login(alice, 1)
		want = append(want, sids...)
		f.harness.Advance(2 * time.Millisecond) // give each session a distinct creation time
	}
	slices.Reverse(want)
	for limit := 1; limit <= sessions+1; limit++ {
		pages := f.listAllPages(refresh.Owner{Subject: alice}, limit)
		if got := sidsOf(pages); !slices.Equal(got, want) {
			f.t.Fatalf("limit %d: listed %v, want %v", limit, got, want)
		}
		if got, want := len(pages[0]), min(limit, sessions); got != want {
			f.t.Fatalf("limit %d: the first page has %d sessions, want %d", limit, got, want)
		}
	}
}

// Sessions created in the same millisecond are ordered by descending session ID, so that
// paging lists each of them exactly once.
func listWithinOneMillisecond(f *fixture) {
	const sameTime = 1_700_000_000_000
	alice := f.uniqueName("alice")
	_, want := f.login(alice, 25)
	for _, sid := range want {
		f.setScore(alice, sid, sameTime)
	}
	slices.Sort(want)
	slices.Reverse(want)
	for _, limit := range []int{1, 2, 3, 7, 24, 25, 26} {
		if got := sidsOf(f.listAllPages(refresh.Owner{Subject: alice}, limit)); !slices.Equal(got, want) {
			f.t.Fatalf("limit %d: listed %v, want %v", limit, got, want)
		}
	}
}

// setScore sets a session's score in its subject's index. The score is the session's
// creation time in milliseconds.
func (f *fixture) setScore(subject, sid string, score float64) {
	f.t.Helper()
	if err := f.harness.Redis.ZAdd(f.ctx(), subjectIndex(subject), redis.Z{Score: score, Member: sid}).Err(); err != nil {
		f.t.Fatalf("changing an index entry: %v", err)
	}
}

// List filters by subject, client or both, and requires at least one of them.
func listByOwner(f *fixture) {
	alice, bob := f.uniqueName("alice"), f.uniqueName("bob")
	web, app := f.uniqueName("web"), f.uniqueName("app")
	_, aliceAtWeb := f.loginToClient(alice, web)
	_, aliceAtApp := f.loginToClient(alice, app)
	_, bobAtWeb := f.loginToClient(bob, web)
	_, bobAtApp := f.loginToClient(bob, app)
	for o, want := range map[refresh.Owner][]string{
		{Subject: alice}:                          {aliceAtWeb.SID, aliceAtApp.SID},
		{ClientID: web}:                           {aliceAtWeb.SID, bobAtWeb.SID},
		{Subject: bob, ClientID: app}:             {bobAtApp.SID},
		{Subject: bob, ClientID: "nobody:" + app}: nil,
	} {
		got := sidsOf(f.listAllPages(o, 1))
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			f.t.Fatalf("%+v: listed %v, want %v", o, got, want)
		}
	}
	if _, _, err := f.store.List(f.ctx(), refresh.ListRequest{}); err == nil {
		f.t.Fatalf("List succeeded without an owner")
	}
}

// A store without MAC keys, as used by operator tools, can list and revoke sessions but cannot
// create or refresh them.
func listWithoutKeys(f *fixture) {
	alice := f.uniqueName("alice")
	tokens, sids := f.login(alice, 1)
	f.configure(func(c *refresh.Config) { c.Keys = nil })
	f.wantListed(alice, sids)
	_, _, err := f.refresh(tokens[0])
	f.wantUnavailable(err)
	_, _, err = f.store.Create(f.ctx(), refresh.Family{3}, newSession())
	f.wantUnavailable(err)
	f.revokeAll(refresh.Owner{Subject: alice}, 1)

	f.configure(func(*refresh.Config) {}) // restore the keys
	f.wantRejected(tokens[0], refresh.CauseRevoked)
}

// List rejects any cursor that it did not produce.
func listRejectsInvalidCursors(f *fixture) {
	alice := f.uniqueName("alice")
	f.login(alice, 3)
	_, validCursor, err := f.store.List(f.ctx(), refresh.ListRequest{Owner: refresh.Owner{Subject: alice}, Limit: 1})
	if err != nil || validCursor == "" {
		f.t.Fatalf("got cursor %q, %v, want a non-empty cursor", validCursor, err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	for _, cursor := range []string{
		// Invalid base64url, or a modified cursor.
		"x", "=", validCursor + "A", validCursor[:len(validCursor)-1], "!" + validCursor[1:],
		// Valid base64url, but not of the form "1 TIME SID".
		encode([]byte("1 5")), encode([]byte("1 x y")), encode([]byte("2 5 y")),
		encode([]byte("1 05 y")), encode([]byte("1 +5 y")), encode([]byte("1 99999999999999999999 y")),
		encode(make([]byte, 100)),
	} {
		request := refresh.ListRequest{Owner: refresh.Owner{Subject: alice}, Cursor: cursor}
		if _, _, err := f.store.List(f.ctx(), request); !errors.Is(err, refresh.ErrInvalidCursor) {
			f.t.Fatalf("%q: got %v, want ErrInvalidCursor", cursor, err)
		}
	}
}

// List returns the fields that were passed to Create, and the timestamps from the last
// refresh.
func listReturnsAllFields(f *fixture) {
	alice := f.uniqueName("alice")
	tokens, _ := f.login(alice, 1)
	f.harness.Advance(20 * time.Millisecond)
	_, refreshed := f.mustRefresh(tokens[0])
	got := f.listAllPages(refresh.Owner{Subject: alice}, 0)[0][0]
	wantSameSession(f.t, got, refreshed)
	if !got.LastUsedAt.Equal(refreshed.LastUsedAt) || !got.IdleExpiresAt.Equal(refreshed.IdleExpiresAt) {
		f.t.Fatalf("listed %+v, want the timestamps of %+v", got, refreshed)
	}
	if !got.LastUsedAt.After(got.CreatedAt) {
		f.t.Fatalf("listed %+v, want LastUsedAt after CreatedAt", got)
	}
	want := newSession()
	expect.Equal(f.t, "listed Label", got.Label, want.Label)
	expect.Equal(f.t, "listed Scope", got.Scope, want.Scope)
	expect.Equal(f.t, "listed Audience", got.Audience, want.Audience)
}

// With a limit of 2, each call to List examines only 20 index entries, so the first page is
// empty if the 30 newest sessions are revoked. The older session, which is still active,
// must appear on a later page.
func listSkipsRevoked(f *fixture) {
	alice := f.uniqueName("alice")
	_, activeSIDs := f.login(alice, 1)
	f.harness.Advance(2 * time.Millisecond)
	_, revokedSIDs := f.login(alice, 30)
	for _, sid := range revokedSIDs {
		if _, err := f.store.Revoke(f.ctx(), sid, refresh.Owner{}); err != nil {
			f.t.Fatalf("revoking: %v", err)
		}
	}
	if got := sidsOf(f.listAllPages(refresh.Owner{Subject: alice}, 2)); !slices.Equal(got, activeSIDs) {
		f.t.Fatalf("listed %v, want %v", got, activeSIDs)
	}
}

// Even if an index entry has an impossible score, paging must terminate and must list each
// of the other sessions exactly once.
func listSkipsForgedScores(f *fixture) {
	for _, score := range []float64{math.Inf(-1), -1e300, -1.5, 1.5, 1e300, math.Inf(1)} {
		alice := f.uniqueName("alice")
		_, forgedSIDs := f.login(alice, 1)
		_, otherSIDs := f.login(alice, 2)
		f.setScore(alice, forgedSIDs[0], score)
		for _, limit := range []int{1, 100} {
			counts := map[string]int{}
			for _, sid := range sidsOf(f.listAllPages(refresh.Owner{Subject: alice}, limit)) {
				counts[sid]++
			}
			for _, sid := range otherSIDs {
				if counts[sid] != 1 {
					f.t.Fatalf("score %g, limit %d: session listed %d times, want once", score, limit, counts[sid])
				}
			}
		}
	}
}

func countActive(f *fixture) {
	want := map[string]*refresh.Count{}
	newClient := func(name string, sessions int) (id string, newest refresh.Session) {
		session := newSession()
		session.ClientID = f.uniqueName(name)
		for range sessions {
			_, newest = f.createAs(f.t, session)
		}
		want[session.ClientID] = &refresh.Count{Sessions: sessions, LastUsedAt: newest.LastUsedAt}
		return session.ClientID, newest
	}
	addEntry := func(clientID, sid string) {
		entry := redis.Z{Member: sid, Score: float64(f.serverNow().Add(-2 * time.Minute).UnixMilli())}
		f.must(f.harness.Redis.ZAdd(f.ctx(), clientIndex(clientID), entry).Err())
	}

	idle, _ := newClient("idle", 0)
	busy, busySession := newClient("busy", 3)
	untidy, _ := newClient("untidy", 2)
	addEntry(untidy, refresh.NewFamily().SID()) // an orphan
	addEntry(untidy, busySession.SID)
	suspended, _ := newClient("suspended", 1)
	want[suspended] = &refresh.Count{}
	revoked, revokedSession := newClient("revoked", 1)
	_, err := f.store.Revoke(f.ctx(), revokedSession.SID, refresh.Owner{})
	f.must(err)
	want[revoked] = &refresh.Count{}
	large, _ := newClient("large", 0)
	for range refresh.DefaultLimit {
		addEntry(large, refresh.NewFamily().SID())
	}
	delete(want, large)
	f.configure(func(c *refresh.Config) {
		c.Limit = func(s refresh.Session) refresh.Session {
			s.Suspended = s.ClientID == suspended
			return s
		}
	})

	got, err := f.store.CountActive(f.ctx(), []string{idle, busy, large, untidy, suspended, revoked})
	f.must(err)

	expect.Equal(f.t, "counts", got, want)
	expect.Equal(f.t, "entries left without the orphan", f.harness.Redis.ZCard(f.ctx(), clientIndex(untidy)).Val(), 3)
}
