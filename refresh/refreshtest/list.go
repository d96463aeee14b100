package refreshtest

import (
	"encoding/base64"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
)

var listTests = map[string]func(*fixture){
	"ListIsPagedNewestFirst":       listIsPaged,
	"ListPagesWithinAMillisecond":  listWithinAMillisecond,
	"ListByOwner":                  listByOwner,
	"ListWithoutKeys":              listWithoutKeys,
	"ListRefusesForeignCursors":    listRefusesCursors,
	"ListSaysWhenSessionsWereUsed": listSaysWhen,
	"ListSkipsEndedSessions":       listSkipsEnded,
	"ListSkipsForgedScores":        listSkipsForgedScores,
}

// pages returns all pages of an owner's list.
func (f *fixture) pages(o refresh.Owner, limit int) [][]refresh.Session {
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
	f.t.Fatalf("the list has not ended after %d pages", maxPages)
	return nil
}

// sidsOf returns the sids on all pages, in their order.
func sidsOf(pages [][]refresh.Session) []string {
	var sids []string
	for _, page := range pages {
		for _, s := range page {
			sids = append(sids, s.SID)
		}
	}
	return sids
}

// listIsPaged: seven sessions are listed with every limit from 1 to 8. Each time the pages together
// contain each session once, the newest first, and the first page is full.
func listIsPaged(f *fixture) {
	const sessions = 7
	alice := f.uniqueName("alice")
	var want []string
	for range sessions {
		_, sid := f.login(alice, 1)
		want = append(want, sid...)
		f.harness.Advance(2 * time.Millisecond) // so that all sessions begin at different times
	}
	slices.Reverse(want)
	for limit := 1; limit <= sessions+1; limit++ {
		pages := f.pages(refresh.Owner{Subject: alice}, limit)
		if got := sidsOf(pages); !slices.Equal(got, want) {
			f.t.Fatalf("limit %d: listed %v, want %v", limit, got, want)
		}
		if got, want := len(pages[0]), min(limit, sessions); got != want {
			f.t.Fatalf("limit %d: the first page has %d sessions, want %d", limit, got, want)
		}
	}
}

// listWithinAMillisecond: 25 sessions began in the same millisecond. They are listed in the order of
// their sids, the highest first, so that each session is on exactly one page.
func listWithinAMillisecond(f *fixture) {
	const sameTime = 1_700_000_000_000
	alice := f.uniqueName("alice")
	_, want := f.login(alice, 25)
	for _, sid := range want {
		f.setBegin(alice, sid, sameTime)
	}
	slices.Sort(want)
	slices.Reverse(want)
	for _, limit := range []int{1, 2, 3, 7, 24, 25, 26} {
		if got := sidsOf(f.pages(refresh.Owner{Subject: alice}, limit)); !slices.Equal(got, want) {
			f.t.Fatalf("limit %d: listed %v, want %v", limit, got, want)
		}
	}
}

// setBegin changes the score of a session in the index of its subject, which is the time at which the
// session began, in ms.
func (f *fixture) setBegin(subject, sid string, score float64) {
	f.t.Helper()
	if err := f.harness.Redis.ZAdd(f.ctx(), subjectIndex(subject), redis.Z{Score: score, Member: sid}).Err(); err != nil {
		f.t.Fatalf("changing an index entry: %v", err)
	}
}

// listByOwner: two subjects each have a session at each of two clients. A list can select them by
// subject, by client or by both, and contains exactly the selected sessions. A list without a subject
// and a client is an error.
func listByOwner(f *fixture) {
	alice, bob := f.uniqueName("alice"), f.uniqueName("bob")
	web, app := f.uniqueName("web"), f.uniqueName("app")
	_, aliceAtWeb := f.loginAt(alice, web)
	_, aliceAtApp := f.loginAt(alice, app)
	_, bobAtWeb := f.loginAt(bob, web)
	_, bobAtApp := f.loginAt(bob, app)
	for o, want := range map[refresh.Owner][]string{
		{Subject: alice}:                          {aliceAtWeb.SID, aliceAtApp.SID},
		{ClientID: web}:                           {aliceAtWeb.SID, bobAtWeb.SID},
		{Subject: bob, ClientID: app}:             {bobAtApp.SID},
		{Subject: bob, ClientID: "nobody:" + app}: nil,
	} {
		got := sidsOf(f.pages(o, 1))
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			f.t.Fatalf("%+v: listed %v, want %v", o, got, want)
		}
	}
	if _, _, err := f.store.List(f.ctx(), refresh.ListRequest{}); err == nil {
		f.t.Fatalf("a list without an owner is no error")
	}
}

// listWithoutKeys: an operator's tool uses a store without MAC keys. This store can list and revoke
// sessions, but neither refresh nor create them.
func listWithoutKeys(f *fixture) {
	alice := f.uniqueName("alice")
	tokens, sids := f.login(alice, 1)
	f.configure(func(c *refresh.Config) { c.Keys = nil })
	f.wantListed(alice, sids)
	_, _, err := f.refresh(tokens[0])
	f.wantUnavailable(err)
	_, _, err = f.store.Create(f.ctx(), refresh.Family{3}, newSession()) // any family will do
	f.wantUnavailable(err)
	f.revokeAll(refresh.Owner{Subject: alice}, 1)

	f.configure(func(*refresh.Config) {}) // a store with the keys again
	f.wantRefused(tokens[0], refresh.CauseRevoked)
}

// listRefusesCursors: every cursor that List has not returned is an error.
func listRefusesCursors(f *fixture) {
	alice := f.uniqueName("alice")
	f.login(alice, 3)
	_, good, err := f.store.List(f.ctx(), refresh.ListRequest{Owner: refresh.Owner{Subject: alice}, Limit: 1})
	if err != nil || good == "" {
		f.t.Fatalf("cursor %q, %v", good, err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	for _, cursor := range []string{
		// No base64url, or a changed cursor.
		"x", "=", good + "A", good[:len(good)-1], "!" + good[1:],
		// A cursor is the base64url of "1", a time and a sid. These are of another form.
		encode([]byte("1 5")), encode([]byte("1 x y")), encode([]byte("2 5 y")),
		encode([]byte("1 05 y")), encode([]byte("1 +5 y")), encode([]byte("1 99999999999999999999 y")),
		encode(make([]byte, 100)),
	} {
		request := refresh.ListRequest{Owner: refresh.Owner{Subject: alice}, Cursor: cursor}
		if _, _, err := f.store.List(f.ctx(), request); !errors.Is(err, refresh.ErrInvalidCursor) {
			f.t.Fatalf("%q: %v, want ErrCursor", cursor, err)
		}
	}
}

// listSaysWhen: a list contains all fields of a session: the times of its last refresh, and the
// fields that the caller of Create has set.
func listSaysWhen(f *fixture) {
	alice := f.uniqueName("alice")
	tokens, _ := f.login(alice, 1)
	f.harness.Advance(20 * time.Millisecond)
	_, refreshed := f.mustRefresh(tokens[0])
	got := f.pages(refresh.Owner{Subject: alice}, 0)[0][0]
	wantSame(f.t, got, refreshed)
	if !got.LastUsedAt.Equal(refreshed.LastUsedAt) || !got.IdleExpiresAt.Equal(refreshed.IdleExpiresAt) {
		f.t.Fatalf("listed %+v, want the times of %+v", got, refreshed)
	}
	if !got.LastUsedAt.After(got.CreatedAt) {
		f.t.Fatalf("listed %+v, want a last use after the beginning", got)
	}
	set := newSession()
	if got.Label != set.Label || got.Scope != set.Scope || !slices.Equal(got.Audience, set.Audience) {
		f.t.Fatalf("listed %+v, want label, scope and audience of %+v", got, set)
	}
}

// listSkipsEnded: a subject has one active session, and 30 newer ones that were revoked. With a limit of
// 2, one call of List checks only 20 sessions, so the first page is empty. The active session must be on
// a later page.
func listSkipsEnded(f *fixture) {
	alice := f.uniqueName("alice")
	_, first := f.login(alice, 1)
	f.harness.Advance(2 * time.Millisecond)
	_, later := f.login(alice, 30)
	for _, sid := range later {
		if _, err := f.store.Revoke(f.ctx(), sid, refresh.Owner{}); err != nil {
			f.t.Fatalf("revoking: %v", err)
		}
	}
	if got := sidsOf(f.pages(refresh.Owner{Subject: alice}, 2)); !slices.Equal(got, first) {
		f.t.Fatalf("listed %v, want %v", got, first)
	}
}

// listSkipsForgedScores: another program has changed the score of an index entry to a time at which
// no session can have begun. The list must still end, and contain each of the other sessions once.
func listSkipsForgedScores(f *fixture) {
	for _, score := range []float64{math.Inf(-1), -1e300, -1.5, 1.5, 1e300, math.Inf(1)} {
		alice := f.uniqueName("alice")
		_, forged := f.login(alice, 1)
		_, others := f.login(alice, 2)
		f.setBegin(alice, forged[0], score)
		for _, limit := range []int{1, 100} {
			times := map[string]int{}
			for _, sid := range sidsOf(f.pages(refresh.Owner{Subject: alice}, limit)) {
				times[sid]++
			}
			for _, sid := range others {
				if times[sid] != 1 {
					f.t.Fatalf("score %g, limit %d: a session is listed %d times, want once", score, limit, times[sid])
				}
			}
		}
	}
}
