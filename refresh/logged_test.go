package refresh_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/redis/redisstate"
	"signet/refresh"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/revocationlog"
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

func named(name string) revocation {
	return revocations[slices.IndexFunc(revocations, func(r revocation) bool { return r.name == name })]
}

func TestRevocationSurvivesRestoreAndRestart(t *testing.T) {
	t.Parallel()
	forEachRevocation(t, func(w *world, p *process, r revocation, revoked, other *user) {
		restore := w.shards[0].backUp()
		w.must(r.revoke(w.t.Context(), p, revoked))

		restore()
		w.shards[0].restart()
		w.wantUnavailable(p, revoked)

		p = w.startSynced()
		w.wantAccess(p, revoked, everything&^r.ends)
		w.wantAccess(p, other, everything)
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
		if r.revoke(w.t.Context(), p, revoked) == nil {
			w.t.Fatal("the revocation was acknowledged")
		}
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
		if r.name == "reuse" { // only a trusted server is asked about a refresh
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

func TestProvidersLogoutWhileRedisIsDownIsApplied(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p, s := w.startSynced(), w.shards[0]
	revoked, other := w.mustLogIn(p), w.mustLogIn(p)

	s.with(func() { s.down = true })
	if named("provider's logout").revoke(t.Context(), p, revoked) == nil {
		t.Fatal("the logout was acknowledged")
	}
	s.with(func() { s.down = false })

	p = w.startSynced()
	w.wantAccess(p, revoked, 0)
	w.wantAccess(p, other, everything)
}

func TestStaleReadDoesNotProveTheEndOfTheLog(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	u := w.mustLogIn(p)
	restore, lag := w.shards[0].backUp(), w.vault.freeze()
	w.must(named("sid").revoke(t.Context(), p, u))

	restore()
	lag()
	w.wantAccess(w.startSynced(), u, sessionlessToken)
}

func TestCursorThatGoesBackEndsTheTrust(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	u := w.mustLogIn(p)
	restore := w.shards[0].backUp()
	w.must(named("subject").revoke(t.Context(), p, u))
	w.must(p.guard.Sync(t.Context()))

	restore()
	w.vault.Seal(true)
	_ = p.guard.Sync(t.Context())
	w.wantUnavailable(p, u)
}

func TestEvictingServerIsUntrustedUntilItHasStopped(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*world){
		"ten seconds": func(w *world) { w.now = w.now.Add(10 * time.Second) },
		"restart":     func(w *world) { w.shards[0].restart() },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			p, s := w.startSynced(), w.shards[0]
			revoked, other := w.mustLogIn(p), w.mustLogIn(p)
			w.must(named("access token").revoke(t.Context(), p, revoked))
			w.must(p.guard.Sync(t.Context()))

			for range 2 {
				w.now = w.now.Add(9 * time.Second)
				s.Del(redisstate.DenylistKey(redisstate.DefaultPrefix, revoked.token.ID))
				s.with(func() { s.evicted++ })
				if err := p.guard.Sync(t.Context()); !errors.Is(err, redisstate.ErrEvicting) {
					t.Fatalf("got error %v, want ErrEvicting", err)
				}
				w.wantUnavailable(p, other)
			}

			stop(w)
			w.must(p.guard.Sync(t.Context()))
			w.wantAccess(p, revoked, everything&^sessionToken)
			w.wantAccess(w.startSynced(), other, everything) // a new replica does not wait again
		})
	}
}

// overflow fills a log of three slots until it has dropped all earlier entries.
func (w *world) overflow(p *process) {
	w.t.Helper()
	for range 16 {
		w.must(named("subject").revoke(w.t.Context(), p, w.mustLogIn(p)))
		w.must(p.guard.Sync(w.t.Context()))
	}
}

func TestFullLogLogsOutOnlyWhereRedisLacksADroppedEntry(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.slots = 3
	p, s := w.startSynced(), w.shards[0]
	revoked, earlier := w.mustLogIn(p), w.mustLogIn(p)
	restore := s.backUp()
	w.must(named("sid").revoke(t.Context(), p, revoked))
	w.overflow(p)

	s.restart()
	p = w.startSynced()
	w.wantAccess(p, earlier, everything)

	restore()
	s.restart()
	p = w.startSynced()
	w.wantAccess(p, revoked, 0)
	w.wantAccess(p, earlier, 0)
	w.wantAccess(w.startSynced(), earlier, 0)
	w.wantAccess(p, w.mustLogIn(p), everything)
}

func TestNewOrRestoredLogLogsNoOneOut(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"new", "restored"} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			w.slots = 3
			backup := w.vault.Secrets()
			p := w.startSynced()
			u := w.mustLogIn(p)
			w.overflow(p)
			if name == "restored" {
				backup = w.vault.Secrets()
			}
			w.overflow(p)

			w.vault.RestoreSecrets(backup)
			w.must(p.poll(t.Context()))
			w.wantAccess(p, u, everything)
			w.wantAccess(w.startSynced(), u, everything)
		})
	}
}

func TestEachStoreRepairsTheOthersLogoutOfAllUsers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	u := w.mustLogIn(p)
	service := refresh.AccessToken{ID: "s", Subject: "orders", ClientID: "orders", IssuedAt: time.Now()}
	restoreRedis, vaultBackup := w.shards[0].backUp(), w.vault.Secrets()
	w.must(errors.Join(w.start().guard.RecordLogoutAll(t.Context(), time.Now().Add(time.Second))))

	w.vault.RestoreSecrets(vaultBackup)
	w.wantAccess(w.startSynced(), u, 0)
	restoreRedis()
	p = w.startSynced()
	w.wantAccess(p, u, 0)

	loggedOut, err := p.IsLoggedOut(t.Context(), u.login, u.owner)
	w.must(err)
	expect.Equal(t, "the provider's earlier token is rejected", loggedOut, true)
	denied, err := p.Denied(t.Context(), service)
	w.must(err)
	expect.Equal(t, "a service's token is denied", denied, false)
	w.must(w.mustLogIn(p).refresh(t.Context(), p)) // although Redis's clock is behind the logout
}

func TestDeadShardStopsOnlyItsOwnKeys(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3)
	p, dead := w.startSynced(), w.shards[0]
	var users []*user
	for range 60 {
		users = append(users, w.mustLogIn(p))
	}
	for _, u := range users[:20] {
		w.must(named("provider's logout").revoke(t.Context(), p, u))
	}
	for _, s := range w.shards {
		s.restart()
	}
	dead.with(func() { dead.down = true })

	_ = p.guard.Sync(t.Context())
	expect.Equal(t, "primaries that could not catch up", p.guard.Status().Untrusted, 0) // the dead one accepts no connection
	works := func(u *user) bool { return u.refresh(t.Context(), p) == nil }
	expect.Equal(t, "some session refreshes", slices.ContainsFunc(users[20:], works), true)
}

func TestRedisReplicaIsTrustedOnceItHasThePrimarysCursor(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p, s := w.startSynced(), w.shards[0]
	u := w.mustLogIn(p)
	lagBehind := s.backUp()
	w.must(named("sid").revoke(t.Context(), p, u))
	w.must(p.guard.Sync(t.Context()))
	replicate := s.backUp()
	lagBehind()
	s.with(func() { s.readOnly = true })

	passive := w.start()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { _ = passive.guard.Run(ctx) })
	testutil.PollUntil(t, time.Minute, "the guard has tried", func() bool { return passive.guard.Status().Started })
	expect.Equal(t, "untrusted servers", passive.guard.Status().Untrusted, 1)

	replicate()
	testutil.PollUntil(t, time.Minute, "the server is trusted", func() bool { return passive.guard.Status().Untrusted == 0 })
	w.wantAccess(passive, u, sessionlessToken)
}

func TestEntryCannotWriteToAnotherKindOfKey(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.start()
	_, err := p.log.Append(t.Context(), revocationlog.Change{Entries: []revocationlog.Entry{
		{Kind: "token", Key: "keeper", TTL: time.Hour},
		{Kind: "token", Key: "jti:log:{1}", TTL: time.Hour},
		{Kind: "unknown", Key: "jti:a", TTL: time.Hour},
	}})
	w.must(err)
	w.must(p.guard.Sync(t.Context()))

	expect.Equal(t, "keys", w.shards[0].Keys(), []string{"signet:jti:log:{0}"})
	expect.Equal(t, "alarm", p.log.Status().DiscardedAt.IsZero(), false)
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
	_, err := p.RevokeLogin(t.Context(), "without sid", logoutAt)
	w.must(err)

	for after, want := range map[time.Duration]bool{-time.Second: true, time.Second: false} {
		denied, err := p.Denied(t.Context(), refresh.AccessToken{ID: "a", Subject: "u", ClientID: "c", Login: login.Reference(logoutAt.Add(after))})
		w.must(err)
		expect.Equal(t, "denied if exchanged after "+after.String(), denied, want)
	}
}

func TestMissingCursorInClusterIsNoLossAtFirst(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3)
	w.slots = 3
	w.overflow(w.startSynced())
	w.shards[0].FlushAll()
	p := w.start()

	_ = p.guard.Sync(t.Context())
	expect.Equal(t, "untrusted primaries", p.guard.Status().Untrusted, 1)
	expect.Equal(t, "time of the loss", p.guard.Status().Lost, 0)

	w.now = w.now.Add(time.Minute)
	w.must(p.guard.Sync(t.Context()))
	expect.Equal(t, "there is a loss", p.guard.Status().Lost > 0, true)
}
