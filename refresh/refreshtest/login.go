package refreshtest

import (
	"context"
	"time"

	"signet/refresh"
)

var loginTests = map[string]func(*fixture){
	"LoginEndsItsSessions":       loginEndsItsSessions,
	"LoginEndComesBeforeSession": loginEndComesBeforeSession,
	"LoginEndsWithItsSubject":    loginEndsWithItsSubject,
	"LoginWithManySessions":      loginWithManySessions,
}

func (f *fixture) openByLogin(signedAt time.Time, names ...string) (token string, over bool) {
	f.t.Helper()
	token, session := f.createAs(f.t, newSession())
	over, err := f.store.AddLogin(f.ctx(), &session, refresh.Login{Names: names, SignedAt: signedAt})
	if err != nil {
		f.t.Fatal(err)
	}
	return token, over
}

func (f *fixture) endLogin(name string, until time.Time, want int) {
	f.t.Helper()
	ended, err := f.store.EndLogin(f.ctx(), name, until)
	if err != nil || len(ended) != want {
		f.t.Errorf("%d sessions ended, want %d: %v", len(ended), want, err)
	}
}

func (f *fixture) isActive(token string) bool {
	f.t.Helper()
	_, err := f.store.Inspect(f.ctx(), token, newSession().ClientID)
	return err == nil
}

// The end of one login spares the other, and the end of all logins spares a later one, also when it comes again.
func loginEndsItsSessions(f *fixture) {
	first, second, user := f.uniqueName("first"), f.uniqueName("second"), f.uniqueName("user")
	signedAt := f.serverNow().Truncate(time.Second)
	laptop, _ := f.openByLogin(signedAt, first, user)
	phone, _ := f.openByLogin(signedAt, second, user)
	f.endLogin(first, signedAt, 1)
	if f.isActive(laptop) || !f.isActive(phone) {
		f.t.Error("not exactly the session of the login has ended")
	}
	f.endLogin(user, signedAt, 1)
	if f.isActive(phone) {
		f.t.Error("a session goes on after the end of all logins")
	}
	later, over := f.openByLogin(signedAt.Add(time.Second), second, user)
	f.endLogin(user, signedAt, 0)
	f.endLogin(second, signedAt.Add(-time.Minute), 0) // must not set the end back
	if over || !f.isActive(later) {
		f.t.Error("a later login has ended")
	}
	if _, over := f.openByLogin(signedAt, second, user); !over {
		f.t.Error("a login that has ended opens a session")
	}
}

// loginEndComesBeforeSession: the login ends while its session is being stored.
func loginEndComesBeforeSession(f *fixture) {
	name := f.uniqueName("login")
	signedAt := f.serverNow()
	f.endLogin(name, signedAt, 0)
	if _, over := f.openByLogin(signedAt, name); !over {
		f.t.Error("the session does not learn that its login is over")
	}
}

// loginEndsWithItsSubject: after all sessions of a subject were revoked here, a token that its issuer has signed before
// counts no more, for as long as such a token may be presented.
func loginEndsWithItsSubject(f *fixture) {
	if !f.harness.HasFakeClock {
		return
	}
	f.configure(func(c *refresh.Config) { c.Absolute, c.TombstoneTTL = time.Hour, time.Hour })
	o := refresh.Owner{Subject: f.uniqueName("alice"), ClientID: "portal"}
	login := refresh.Login{Names: []string{f.uniqueName("login")}, SignedAt: f.serverNow()}
	isOver := func(l refresh.Login) bool {
		f.t.Helper()
		over, err := f.store.IsLoggedOut(context.WithoutCancel(f.ctx()), l, o)
		if err != nil {
			f.t.Fatal(err)
		}
		return over
	}
	if isOver(login) {
		f.t.Error("a new login is over")
	}
	f.harness.Advance(time.Minute)
	if _, _, err := f.store.RevokeAll(f.ctx(), refresh.Owner{Subject: o.Subject}); err != nil {
		f.t.Fatal(err)
	}
	f.harness.Advance(refresh.MaxLoginAge - time.Minute)
	if !isOver(login) {
		f.t.Error("the login is not over after the revocation of its subject")
	}
	login.SignedAt = f.serverNow()
	if isOver(login) {
		f.t.Error("a login after the revocation is over")
	}
}

// loginWithManySessions: a login can have more sessions than EndLogin reads at once.
func loginWithManySessions(f *fixture) {
	name := f.uniqueName("login")
	signedAt := f.serverNow()
	const n = 150
	for range n {
		f.openByLogin(signedAt, name)
	}
	f.endLogin(name, signedAt, n)
	f.endLogin(name, signedAt, 0)
}
