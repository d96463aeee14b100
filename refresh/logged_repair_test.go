package refresh_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/refresh"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/revocationlog"
	"signet/vaultkeys/vaultapi"
)

// A command's checks use only Redis, so they show what a replica has copied.

func TestRedisIsRepaired(t *testing.T) {
	t.Parallel()
	for name, trouble := range map[string]func(w *world, p *process) *process{
		"after a start": func(w *world, _ *process) *process { return w.start() },
		"after a change": func(w *world, p *process) *process {
			w.shards[0].with(func() { w.shards[0].runID++ }) // which breaks no connection
			return p
		},
		"after a failure": func(w *world, p *process) *process {
			w.shards[0].setDown(true)
			_ = p.guard.Sync(w.t.Context())
			w.shards[0].setDown(false)
			return p
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, 1)
			p := w.startSynced()
			var users []*user
			for range revocations {
				users = append(users, w.mustLogIn(p))
			}
			restore := w.shards[0].backUp()
			for i, r := range revocations {
				w.must(r.revoke(t.Context(), p, users[i]))
			}
			w.must(p.repair(t.Context()))
			restore()

			p = trouble(w, p)
			w.must(p.repair(t.Context()))

			for i, r := range revocations {
				w.wantAccess(w.startCommand(), users[i], everything&^r.ends)
			}
			if restored := testutil.MetricSum(t, p.metrics, "signet_revocations_restored_total"); restored < float64(len(revocations)) {
				t.Errorf("got %v restored revocations, want at least %d", restored, len(revocations))
			}
		})
	}
}

func TestCopyTakesOneSegmentAtATimeAndOutlastsFailures(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p, s := w.startSynced(), w.shards[0]
	restore := s.backUp()
	const logouts = 40 // three buckets
	w.logOut(p, logouts)
	restore()
	p = w.start()
	restored := func() float64 { return testutil.MetricSum(t, p.metrics, "signet_revocations_restored_total") }

	for step := range 3 {
		expect.Equal(t, fmt.Sprint("all are restored before step ", step), restored() == logouts, false)
		s.setDown(true)
		_ = p.guard.Sync(t.Context())
		s.setDown(false)
		w.must(p.guard.Sync(t.Context()))
	}

	expect.Equal(t, "restored", restored(), logouts)
	expect.Equal(t, "another copy is due", p.guard.Status().Copying, true)
}

func TestCopyContinuesAfterAFailedReadOfTheLog(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	restore := w.shards[0].backUp()
	const logouts = 8 // some are in a bucket
	w.logOut(w.startSynced(), logouts)
	restore()
	p := w.start()
	w.must(p.guard.Await(t.Context()))
	w.must(p.poll(t.Context()))

	w.vault.Seal(true)
	w.wantError(p.guard.Sync(t.Context()), vaultapi.ErrSealed)
	expect.Equal(t, "copying", p.guard.Status().Copying, true)

	w.vault.Seal(false)
	w.must(p.repair(t.Context()))
	expect.Equal(t, "restored", testutil.MetricSum(t, p.metrics, "signet_revocations_restored_total"), logouts)
}

func TestCopyReadsNoSegmentWhileRedisIsDown(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	w.logOut(p, 8) // some are in a bucket
	reads := w.vault.Calls("read", logPath+"/0")
	w.shards[0].setDown(true)

	_ = p.guard.Sync(t.Context())

	expect.Equal(t, "reads", w.vault.Calls("read", logPath+"/0"), reads)
}

func TestCopyWaitsUntilTheLogIsReadAfterAChange(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	w.vault.Seal(true)
	w.shards[0].restart()

	w.wantError(p.guard.Sync(t.Context()), vaultapi.ErrSealed)
	expect.Equal(t, "a copy is due", p.guard.Status().Copying, true)

	next := p.log.NextSync()
	w.wantError(p.guard.Sync(t.Context()), vaultapi.ErrSealed)
	expect.Equal(t, "reads besides the log's own retries", p.log.NextSync()-next, 0)
}

func TestDeadShardDoesNotHoldUpTheCopy(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	p, dead, live := w.startSynced(), w.shards[0], w.shards[1]
	w.logOut(p, 40)
	times := func(s *shard) []string {
		return slices.DeleteFunc(s.Keys(), func(key string) bool { return !strings.HasPrefix(key, "signet:nu:") })
	}
	wantDead, wantLive := times(dead), times(live)
	dead.FlushAll()
	live.FlushAll()

	dead.setDown(true)
	p = w.start()
	for range 3 { // one for each bucket
		_ = p.guard.Sync(t.Context())
	}
	expect.Equal(t, "times on the live shard", times(live), wantLive)

	dead.setDown(false)
	w.must(p.repair(t.Context()))
	expect.Equal(t, "times on the other shard", times(dead), wantDead)
}

func TestEntryThatRedisHasRejectedIsCopiedLater(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p, s := w.startSynced(), w.shards[0]
	u := w.mustLogIn(p)
	s.with(func() { s.rejectsWrites = true })
	_ = named("subject").revoke(t.Context(), p, u)
	w.must(p.poll(t.Context()))
	expect.Equal(t, "the copy has failed", p.guard.Sync(t.Context()) != nil, true)

	s.with(func() { s.rejectsWrites = false })
	w.must(p.repair(t.Context()))
	w.wantAccess(w.startCommand(), u, 0)
}

func TestEntryThatIsAboutToExpireIsNotCopied(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.skew = time.Minute
	p := w.start()
	_, err := p.log.Append(t.Context(), revocationlog.Change{Entries: []revocationlog.Entry{{Kind: "token", Key: "jti:a", TTL: w.skew + time.Second}}})
	w.must(err)
	w.must(p.repair(t.Context()))
	expect.Equal(t, "keys", len(w.shards[0].Keys()), 0)
}

// The index and the session are on different shards, and either may be down.
func TestLogoutReachesSessionsWithoutReferenceAlthoughAShardIsDown(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3)
	p := w.startSynced()
	logouts := map[string]refresh.Logout{} // by refresh token
	for i := range 30 {
		login := refresh.Login{Names: []string{fmt.Sprint("\x00login", i)}, SignedAt: time.Now()}
		token, started, err := p.Create(t.Context(), refresh.NewFamily(), refresh.Session{ClientID: "portal", Subject: "user:alice"})
		w.must(err)
		_, err = p.AddLogin(t.Context(), &started, login)
		w.must(err)
		logouts[token] = refresh.Logout{Name: login.Names[0], Until: login.SignedAt}
	}

	w.shards[0].setDown(true)
	for _, logout := range logouts {
		_, _ = p.RevokeLogin(t.Context(), logout)
	}
	w.shards[0].setDown(false)
	w.shards[1].setDown(true)
	for range 5 {
		_ = p.guard.Sync(t.Context())
	}
	w.shards[1].setDown(false)
	w.must(p.repair(t.Context()))

	for token := range logouts {
		_, err := p.Inspect(t.Context(), token, "portal")
		w.wantError(err, refresh.ErrInvalid)
	}
}

// Another site, or a command that cannot reach this Redis, has made the revocation.
func TestNewEntriesAreCopied(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	u := w.mustLogIn(p)
	restore := w.shards[0].backUp()
	w.must(named("subject").revoke(t.Context(), w.startCommand(), u))
	restore()

	_, err := p.log.Read(t.Context()) // as each of its own writes does
	w.must(errors.Join(err, p.guard.Sync(t.Context())))
	w.wantAccess(w.startCommand(), u, everything)

	w.must(errors.Join(p.poll(t.Context()), p.guard.Sync(t.Context())))
	w.wantAccess(w.startCommand(), u, 0)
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
	w.must(p.repair(t.Context()))

	expect.Equal(t, "keys", len(w.shards[0].Keys()), 0)
	expect.Equal(t, "alarm", p.log.Status().DiscardedAt.IsZero(), false)
}

// A session that 0.21.0 started does not name its login, so only the index leads to it.
func TestCopiedLogoutRevokesEarlierSessionsInItsIndex(t *testing.T) {
	t.Parallel()
	for began, want := range map[time.Duration]bool{0: true, 5 * time.Second: true, time.Minute: false} {
		w := newWorld(t, 1)
		w.skew = 5 * time.Second
		p, s := w.startSynced(), w.shards[0]
		login := refresh.Login{SessionNames: []string{"\x00login"}, SignedAt: time.Now()}
		s.SetTime(login.SignedAt.Add(began))
		token, started, err := p.Create(t.Context(), refresh.NewFamily(), refresh.Session{ClientID: "portal", Subject: "user:alice"})
		w.must(err)
		_, err = p.AddLogin(t.Context(), &started, login)
		w.must(err)

		s.setDown(true)
		_, _ = p.RevokeLogin(t.Context(), refresh.Logout{Name: login.SessionNames[0], Until: login.SignedAt}) // it reaches only the log
		s.setDown(false)

		_, err = w.startSynced().Inspect(t.Context(), token, "portal")
		expect.Equal(t, "revoked if it began after "+began.String(), errors.Is(err, refresh.ErrInvalid), want)
	}
}
