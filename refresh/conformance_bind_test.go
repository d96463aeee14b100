package refresh_test

import (
	"errors"
	"time"

	"signet/refresh"
	"signet/testutil/expect"
)

// bindTests cover sessions that a refresh restricts.
var bindTests = map[string]func(*fixture){
	"FirstKeyBinds":              firstKeyBinds,
	"RetryBinds":                 retryBinds,
	"ConcurrentBindings":         concurrentBindings,
	"BindingKeepsTheSession":     bindingKeepsTheSession,
	"ReplayRevealsStolenBinding": replayRevealsStolenBinding,
	"DetailsBesideBinding":       detailsBesideBinding,
}

const browserKey, otherKey = "the browser's key", "another key"

func (f *fixture) checkAndBind(token, key string) *refresh.Attempt {
	f.t.Helper()
	a, err := f.store.Check(f.ctx(), token, client, key)
	f.must(err)
	a.Bind(key)
	return a
}

func (f *fixture) mustBind(token, key string) string {
	f.t.Helper()
	next, _, err := f.store.Commit(f.ctx(), f.checkAndBind(token, key))
	f.must(err)
	return next
}

func (f *fixture) wantBoundTo(token, key string) {
	f.t.Helper()
	found, err := f.store.Inspect(f.ctx(), token, client)
	f.must(err)
	expect.Equal(f.t, "BoundKey", found.BoundKey, key)
}

func firstKeyBinds(f *fixture) {
	first, _ := f.create()
	f.checkAndBind(first, otherKey) // never committed

	second := f.mustBind(first, browserKey)

	_, err := f.store.Check(f.ctx(), second, client, otherKey)
	f.wantCause(err, refresh.CauseKey)
	f.wantBoundTo(f.mustBind(second, browserKey), browserKey)
	f.wantNoEvents()
}

func retryBinds(f *fixture) {
	tokens, _ := f.createGenerations(2)

	again := f.mustBind(tokens[0], browserKey)

	expect.Equal(f.t, "the retry's token", again, tokens[1])
	f.wantBoundTo(again, browserKey)
}

// Several tabs refresh at once, and none of them may be taken for tampering.
func concurrentBindings(f *fixture) {
	first, _ := f.create()
	sameKey := f.checkAndBind(first, browserKey)
	others := map[string]*refresh.Attempt{"another key": f.checkAndBind(first, otherKey), "no key": f.mustCheck(first)}
	second := f.mustBind(first, browserKey)

	again, _, err := f.store.Commit(f.ctx(), sameKey)
	f.must(err)
	expect.Equal(f.t, "the token for the same key", again, second)

	for name, a := range others {
		if _, _, err := f.store.Commit(f.ctx(), a); !errors.Is(err, refresh.ErrUnavailable) {
			f.t.Errorf("%s: got %v, want ErrUnavailable", name, err)
		}
	}
	f.wantEvents(refresh.EventGrace)
	f.wantBoundTo(second, browserKey)
}

func bindingKeepsTheSession(f *fixture) {
	federated := newSession()
	federated.Label, federated.Admission = "", "0123456789abcdef"
	federated.Login = refresh.Login{Names: []string{"\x00sid"}, SignedAt: f.serverNow()}.Reference(time.Time{})

	for _, session := range []refresh.Session{newSession(), federated} {
		for _, rotate := range []bool{false, true} {
			token, want := f.createAs(f.t, session)
			if rotate {
				f.keys.Rotate()
			}

			got, err := f.store.Inspect(f.ctx(), f.mustBind(token, browserKey), client)
			f.must(err)

			want.BoundKey, want.BoundLate, want.Admission = browserKey, true, session.Admission
			want.Generation, want.LastUsedAt, want.IdleExpiresAt = 2, got.LastUsedAt, got.IdleExpiresAt
			expect.Equal(f.t, "session", got.Session, want)
		}
	}
}

// The replay is within the grace period.
func replayRevealsStolenBinding(f *fixture) {
	stolen, session := f.create()
	f.mustBind(stolen, otherKey)

	_, err := f.store.Check(f.ctx(), stolen, client, browserKey)

	f.wantCause(err, refresh.CauseReuse)
	f.wantInactive(session.SID)
}

// A refresh that was checked before the details were added must not pass without them.
func detailsBesideBinding(f *fixture) {
	first, _ := f.create()
	without, with := f.checkAndBind(first, browserKey), f.checkAndBind(first, browserKey)
	with.RequireDetails()
	second, _, err := f.store.Commit(f.ctx(), with)
	f.must(err)

	if _, _, err := f.store.Commit(f.ctx(), without); !errors.Is(err, refresh.ErrUnavailable) {
		f.t.Errorf("got %v, want ErrUnavailable", err)
	}
	found, err := f.store.Inspect(f.ctx(), second, client)
	f.must(err)
	expect.Equal(f.t, "HasDetails", found.HasDetails, true)
	expect.Equal(f.t, "BoundKey", found.BoundKey, browserKey)
	f.wantNoEvents()
}
