package refresh_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/redis/redisstate"
	"signet/refresh"
	"signet/testutil/expect"
)

// forEachRevocation runs test for each kind, with a replica, a user to revoke and another user.
func forEachRevocation(t *testing.T, test func(w *world, p *process, r revocation, revoked, other *user)) {
	t.Helper()
	for _, r := range revocations {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, 1)
			p := w.startSynced()
			test(w, p, r, w.mustLogIn(p), w.mustLogIn(p))
		})
	}
}

func (w *world) wantError(err, want error) {
	w.t.Helper()
	if !errors.Is(err, want) {
		w.t.Fatalf("got error %v, want %v", err, want)
	}
}

func named(name string) revocation {
	return revocations[slices.IndexFunc(revocations, func(r revocation) bool { return r.name == name })]
}

func TestRevocationSurvivesRestoreAndRestart(t *testing.T) {
	t.Parallel()
	forEachRevocation(t, func(w *world, p *process, r revocation, revoked, other *user) {
		second, restore := w.startSynced(), w.shards[0].backUp()
		w.wantAccess(second, revoked, everything)
		w.must(r.revoke(w.t.Context(), p, revoked))

		restore()
		w.shards[0].restart()
		for _, p := range []*process{p, second, w.start()} { // none has copied anything
			w.wantAccess(p, revoked, everything&^r.ends)
			w.wantAccess(p, other, everything)
		}
	})
}

// An eviction or a key-by-key import changes no identity.
func TestRevocationSurvivesLossThatBreaksNoConnection(t *testing.T) {
	t.Parallel()
	forEachRevocation(t, func(w *world, p *process, r revocation, revoked, other *user) {
		second, restore := w.startSynced(), w.shards[0].backUp()
		w.must(r.revoke(w.t.Context(), p, revoked))

		restore()
		w.must(second.poll(w.t.Context()))
		for _, p := range []*process{p, second} {
			w.wantAccess(p, revoked, everything&^r.ends)
			w.wantAccess(p, other, everything)
		}
	})
}

// Users keep logging out between the loss of Redis's data and the restore of a backup.
func TestRevocationInEmptyRedisSurvivesRestore(t *testing.T) {
	t.Parallel()
	forEachRevocation(t, func(w *world, p *process, r revocation, revoked, other *user) {
		if r.name == "reuse" { // only the session's record shows it
			return
		}
		restore := w.shards[0].backUp()
		w.shards[0].FlushAll()
		w.must(r.revoke(w.t.Context(), p, revoked))

		restore()
		p = w.startSynced()
		w.wantAccess(p, revoked, everything&^r.ends)
		w.wantAccess(p, other, everything)
	})
}

// Another replica trusts the restored server before the log has the revocation.
func TestRestoreDuringRevocationDoesNotUndoIt(t *testing.T) {
	t.Parallel()
	forEachRevocation(t, func(w *world, p *process, r revocation, revoked, _ *user) {
		restore := w.shards[0].backUp()
		var second *process
		w.vault.Hook(func(context.Context, string, string) {
			w.vault.Hook(nil)
			restore()
			w.shards[0].restart()
			second = w.start()
			if err := second.guard.Sync(w.t.Context()); err != nil { //nolint:contextcheck // another replica, not this request
				w.t.Error(err)
			}
		})
		w.must(r.revoke(w.t.Context(), p, revoked))

		w.wantAccess(second, revoked, everything&^r.ends)
	})
}

func TestRevocationWhileVaultIsDownTakesEffectAndIsLoggedLater(t *testing.T) {
	t.Parallel()
	forEachRevocation(t, func(w *world, p *process, r revocation, revoked, other *user) {
		restore := w.shards[0].backUp()
		w.vault.Seal(true)
		w.wantError(r.revoke(w.t.Context(), p, revoked), redisstate.ErrNotLogged)
		w.wantAccess(p, revoked, everything&^r.ends)
		w.wantAccess(p, other, everything)

		w.vault.Seal(false)
		w.must(p.log.Flush(w.t.Context()))
		restore()
		w.wantAccess(w.startSynced(), revoked, everything&^r.ends)
	})
}

func TestRevocationTakesEffectInUntrustedRedis(t *testing.T) {
	t.Parallel()
	forEachRevocation(t, func(w *world, p *process, r revocation, revoked, _ *user) {
		if r.name == "reuse" { // only a current store is asked about a refresh
			return
		}
		w.vault.Seal(true)
		w.shards[0].restart()
		if r.revoke(w.t.Context(), p, revoked) == nil {
			w.t.Fatal("the revocation was acknowledged")
		}
		w.wantUnavailable(p, revoked)

		w.vault.Seal(false)
		w.wantAccess(w.startSynced(), revoked, everything&^r.ends) // without p's queue
	})
}

// The first attempt has written a tombstone, and its replica has died with its queue.
func TestRetryOfUnloggedRevocationIsLogged(t *testing.T) {
	t.Parallel()
	forEachRevocation(t, func(w *world, p *process, r revocation, revoked, _ *user) {
		if r.name == "reuse" { // it is not retried
			return
		}
		second, restore := w.startSynced(), w.shards[0].backUp()
		w.vault.Seal(true)
		_ = r.revoke(w.t.Context(), p, revoked)
		w.vault.Seal(false)
		w.must(r.revoke(w.t.Context(), second, revoked))

		restore()
		w.wantAccess(w.startSynced(), revoked, everything&^r.ends)
	})
}

func TestRestoredLogLogsNoOneOut(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	backup := w.vault.Secrets()
	p := w.startSynced()
	u := w.mustLogIn(p)
	w.logOut(p, 16)

	w.vault.RestoreSecrets(backup)
	w.must(p.repair(t.Context()))
	w.wantAccess(p, u, everything)
	w.wantAccess(w.startSynced(), u, everything)
}

// logOut logs n new users in and out, and returns them.
func (w *world) logOut(p *process, n int) (users []*user) {
	w.t.Helper()
	for range n {
		u := w.mustLogIn(p)
		w.must(named("subject").revoke(w.t.Context(), p, u))
		users = append(users, u)
	}
	return users
}

func TestHealthyChecksMakeNoRequestToVault(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	u := w.mustLogIn(p)
	reads := w.vault.Calls("read", logPath+"/head")

	w.wantAccess(p, u, everything)
	w.must(p.guard.Sync(t.Context()))
	w.wantAccess(w.startCommand(), u, everything)
	expect.Equal(t, "reads of the log", w.vault.Calls("read", logPath+"/head"), reads)
}

func TestProvidersLogoutTakesFullEffectBeforeItsOneWrite(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p, command := w.startSynced(), w.startCommand()
	users := []*user{w.mustLogIn(p), w.mustLogIn(p)}
	writes := w.vault.Calls("write", logPath+"/head")
	var accepted access
	w.vault.Hook(func(ctx context.Context, _, _ string) {
		w.vault.Hook(nil)
		accepted, _ = users[1].ask(ctx, command)
	})

	_, err := p.RevokeLogin(t.Context(),
		refresh.Logout{Name: users[0].login.Names[0], Until: time.Now()}, refresh.Logout{Name: users[1].login.Names[0], Until: time.Now()})

	w.must(err)
	expect.Equal(t, "accepted at the first request to Vault", accepted, 0)
	expect.Equal(t, "writes", w.vault.Calls("write", logPath+"/head")-writes, 1)
}

// The server may have gone back since the first write, and then only the second one restores it.
func TestRevocationIsNotAcknowledgedWithoutItsSecondWrite(t *testing.T) {
	t.Parallel()
	forEachRevocation(t, func(w *world, p *process, r revocation, revoked, _ *user) {
		w.vault.Hook(func(context.Context, string, string) { w.shards[0].setDown(true) })
		w.wantError(r.revoke(w.t.Context(), p, revoked), redisstate.ErrOnlyLogged)
	})
}

// The clock of Redis may be behind the one that has dated a revocation.
func TestLoginAfterLoggedRevocationIsNotCovered(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	u := w.mustLogIn(p)
	restore := w.shards[0].backUp()
	w.shards[0].SetTime(time.Now().Add(time.Minute))
	w.must(named("subject").revoke(t.Context(), p, u))
	restore()
	w.shards[0].SetTime(time.Now())

	token, _, err := p.Create(t.Context(), refresh.NewFamily(), refresh.Session{ClientID: u.owner.ClientID, Subject: u.owner.Subject})
	w.must(err)
	_, err = p.Inspect(t.Context(), token, u.owner.ClientID)
	w.must(err)
}

func TestProvidersLogoutReachesSessionsWhoseIndexIsLost(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	u := w.mustLogIn(p)
	for _, key := range w.shards[0].Keys() {
		if strings.HasPrefix(key, "signet:u:") { // in a cluster, it can be on another shard
			w.shards[0].Del(key)
		}
	}

	w.must(named("provider's logout").revoke(t.Context(), p, u))
	w.shards[0].FastForward(2 * refresh.MaxLoginAge)

	w.wantAccess(p, u, 0)
	expect.Equal(t, "the session refreshes", u.refresh(t.Context(), p) == nil, false)
}

// The provider's token has no sid, so it may belong to another device than the logout.
func TestSessionNameRevokesOnlyEarlierExchanges(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p, logoutAt := w.startSynced(), time.Now()
	login := refresh.Login{Names: []string{"user"}, SessionNames: []string{"without sid"}, SignedAt: logoutAt.Add(-time.Minute)}
	_, err := p.RevokeLogin(t.Context(), refresh.Logout{Name: "without sid", Until: logoutAt})
	w.must(err)

	for after, want := range map[time.Duration]bool{-time.Second: true, time.Second: false} {
		denied, err := p.Denied(t.Context(), refresh.AccessToken{ID: "a", Subject: "u", ClientID: "c", Login: login.Reference(logoutAt.Add(after))})
		w.must(err)
		expect.Equal(t, "denied if exchanged after "+after.String(), denied, want)
	}
}

func TestSessionThatOnlyTheLogRevokesIsNotCountedAgain(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"sid", "subject"} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			p := w.startSynced()
			u := w.mustLogIn(p)
			restore := w.shards[0].backUp()
			w.must(named(name).revoke(t.Context(), p, u))
			restore()

			n, _, err := p.RevokeAll(t.Context(), refresh.Owner{Subject: u.owner.Subject})

			w.must(err)
			expect.Equal(t, "sessions", n, 0)
		})
	}
}

func TestLoginDuringRevocationOfItsSubjectLasts(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p, second := w.startSynced(), w.startSynced()
	var token string
	var loginErr error
	w.vault.Hook(func(ctx context.Context, _, _ string) {
		w.vault.Hook(nil)
		token, _, loginErr = second.Create(ctx, refresh.NewFamily(), refresh.Session{ClientID: "portal", Subject: "user:alice"})
	})

	_, _, err := p.RevokeAll(t.Context(), refresh.Owner{Subject: "user:alice"})
	w.must(errors.Join(err, loginErr))

	_, err = p.Inspect(t.Context(), token, "portal")
	w.must(err)
}

func TestRevokedClientEndsTokensExchangedFromItsOwn(t *testing.T) {
	t.Parallel()
	const skew = 5 * time.Second
	for name, c := range map[string]struct {
		issued []time.Duration // each of the client's tokens in the chain, after the revocation
		want   bool
	}{
		"within the clock skew": {[]time.Duration{skew}, true},
		"later":                 {[]time.Duration{skew + time.Second}, false},
		"before and later":      {[]time.Duration{-time.Minute, time.Minute}, true},
	} {
		t.Run(name, func(t *testing.T) {
			w, at := newWorld(t, 1), time.Now().Truncate(time.Second)
			p := w.startSynced()
			w.shards[0].SetTime(at)
			_, _, err := p.RevokeAll(t.Context(), refresh.Owner{ClientID: "source"})
			w.must(err)
			token := refresh.AccessToken{ID: "a", Subject: "user:alice", ClientID: "agent"}
			for _, after := range c.issued {
				token.Login = refresh.AddSource(refresh.AccessToken{ClientID: "source", IssuedAt: at.Add(after), Login: token.Login}, skew)
			}

			denied, err := p.Denied(t.Context(), token)

			w.must(err)
			expect.Equal(t, "denied", denied, c.want)
		})
	}
}

// A token's iat has whole seconds, so it precedes the revocation.
func TestNewTokenIsCheckedWithItsWholeSeconds(t *testing.T) {
	t.Parallel()
	w, second := newWorld(t, 1), time.Now().Truncate(time.Second)
	p := w.startSynced()
	w.shards[0].SetTime(second.Add(100 * time.Millisecond))
	_, _, err := p.RevokeAll(t.Context(), refresh.Owner{ClientID: "agent"})
	w.must(err)

	token := refresh.AccessToken{Subject: "user:alice", ClientID: "agent", IssuedAt: second.Add(900 * time.Millisecond)}
	w.wantError(p.CheckNew(t.Context(), token), refresh.ErrJustRevoked)
}

// The exchange has just read the session, so a missing one shows that it is not read again.
func TestNewTokenOfUnrevokedClientNeedsNoReadOfItsSession(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	u := w.mustLogIn(p)
	w.shards[0].Del(recordKey(u.token.SID))

	w.must(p.CheckNew(t.Context(), u.token))
}

func TestEndingOfOneSessionOutlastsItsTombstone(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	u := w.mustLogIn(p)
	w.must(named("sid").revoke(t.Context(), p, u))
	w.shards[0].Del(recordKey(u.token.SID))

	fates, err := p.History(t.Context(), u.owner, 0)

	w.must(err)
	if len(fates) != 1 {
		t.Fatalf("got %d fates, want 1", len(fates))
	}
	expect.Equal(t, "ending", fates[0].Ending, new(refresh.EndingLogout))
}
