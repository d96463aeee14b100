package refresh_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
	"signet/testutil/expect"
	"signet/vaultkeys/revocationlog"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

// cursorKey is the cursor of a server that is not part of a cluster.
const cursorKey = "signet:jti:log:{0}"

// A commandHook replaces the execution of commands outside pipelines.
type commandHook func(cmd redis.Cmder, send func() error) error

func (commandHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (commandHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (h commandHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		return h(cmd, func() error { return next(ctx, cmd) })
	}
}

func (w *world) startHooked(hook commandHook) *process {
	db := w.connect()
	db.AddHook(hook)
	return w.startWith(db, false)
}

func TestEachStoreRepairsTheOthersLogoutOfAllUsers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	u := w.mustLogIn(p)
	service := refresh.AccessToken{ID: "s", Subject: "orders", ClientID: "orders", IssuedAt: time.Now()}
	restoreRedis, vaultBackup := w.shards[0].backUp(), w.vault.Secrets()
	w.must(errors.Join(w.startCommand().guard.RecordLogoutAll(t.Context(), time.Now().Add(time.Second))))

	w.vault.RestoreSecrets(vaultBackup)
	w.wantAccess(w.start(), u, 0)
	w.startSynced()
	restoreRedis()
	p = w.startSynced()
	w.wantAccess(p, u, 0)
	w.wantAccess(w.startCommand(), u, 0)

	loggedOut, err := p.IsLoggedOut(t.Context(), u.login, refresh.AccessToken{Subject: u.owner.Subject, ClientID: u.owner.ClientID})
	w.must(err)
	expect.Equal(t, "the provider's earlier token is rejected", loggedOut, true)
	denied, err := p.Denied(t.Context(), service)
	w.must(err)
	expect.Equal(t, "a service's token is denied", denied, false)
	w.must(w.mustLogIn(p).refresh(t.Context(), p)) // although Redis's clock is behind the logout
}

func TestWhatCursorOfPreviousReleaseEnforcesStaysEnforced(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		cursor string // %d is a time after the login
		want   access
	}{
		"time of a loss":          {`{"position":{"log":"x","segment":9},"lost":%d}`, 0},
		"logout of all users":     {`{"position":{"log":"x","segment":9},"logout_all":%d}`, 0},
		"before a dropped entry":  {`{"position":{"log":"x","segment":1},"evicted":%d}`, 0},
		"after the dropped entry": {`{"position":{"log":"x","segment":9},"evicted":%d}`, everything},
		"without a position":      {`{"evicted":%d}`, everything},
		"malformed":               {`{"lost":"%d"}`, everything},
		"partly malformed":        {`{"lost":%d,"server":1}`, everything},
		"a time far ahead":        {`{"lost":9%d,"logout_all":9%[1]d}`, everything},
	} {
		for _, shards := range []int{1, 3} {
			t.Run(fmt.Sprint(name, " on ", shards), func(t *testing.T) {
				t.Parallel()
				w := newWorld(t, shards)
				u := w.mustLogIn(w.start())
				at := time.Now().UnixMilli()
				head := fmt.Sprintf(`{"v":1,"log":"x","n":9,"first":9,"writes":[{"tag":"t"}],"loss":{"last":{"log":"x","segment":2},"at":%d,"expires":9999999999}}`, at)
				_, err := w.vault.Write(t.Context(), logPath+"/head", map[string]any{"data": map[string]string{"segment": head}}, nil)
				w.must(err)
				key := map[int]string{1: cursorKey, 3: "signet:jti:log:{3}"}[shards] // the first key of the first shard
				w.must(w.shards[0].Set(key, fmt.Sprintf(c.cursor, at)))

				p := w.start()
				w.wantAccess(p, u, c.want)
				w.must(p.repair(t.Context()))
				w.vault.RestoreSecrets(vaulttest.Secrets{}) // as after a move
				w.wantAccess(w.start(), u, c.want)
				w.must(w.mustLogIn(p).refresh(t.Context(), p))
			})
		}
	}
}

func TestFirstCopyIncludesTheLogoutOfAllUsers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	u := w.mustLogIn(w.start())
	_, err := w.startCommand().log.Append(t.Context(), revocationlog.Change{LogoutAll: time.Now()})
	w.must(err)

	p := w.start()
	w.must(p.guard.Sync(t.Context()))

	expect.Equal(t, "copying", p.guard.Status().Copying, false)
	w.wantAccess(w.startCommand(), u, 0)
}

// It would become valid, and end the logins made meanwhile.
func TestFutureTimeIsRemovedFromCursor(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	const kept = `{"position":{"log":"x","segment":1,"write":2,"tag":"t","at":3},"server":"s","evicted":4`
	w.must(w.shards[0].Set(cursorKey, fmt.Sprintf(`%s,"lost":%d,"logout_all":%[2]d}`, kept, time.Now().Add(2*time.Hour).UnixMilli())))

	p := w.startSynced()

	text, err := w.shards[0].Get(cursorKey)
	w.must(err)
	expect.Equal(t, "cursor", text, kept+"}")
	expect.Equal(t, "alarm", p.log.Status().DiscardedAt.IsZero(), false)
}

func TestLogoutOfAllUsersIsStoredAlthoughTheCursorMoves(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	u := w.mustLogIn(w.start())
	var moved atomic.Bool
	p := w.startHooked(func(cmd redis.Cmder, send func() error) error {
		if cmd.Name() == "evalsha" && !moved.Swap(true) {
			w.must(w.shards[0].Set(cursorKey, "{}"))
		}
		return send()
	})

	w.must(errors.Join(p.guard.RecordLogoutAll(t.Context(), time.Now())))
	w.wantAccess(w.startCommand(), u, 0)
}

var errInjected = errors.New("injected failure")

func TestRefreshNeedsTheCursor(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	u := w.mustLogIn(w.start())
	p := w.startHooked(func(cmd redis.Cmder, send func() error) error {
		if cmd.Name() == "get" && cmd.Args()[1] == cursorKey {
			return errInjected
		}
		return send()
	})

	w.wantError(u.refresh(t.Context(), p), errInjected)
}

func TestTimeOfALossAllowsForClockSkew(t *testing.T) {
	t.Parallel()
	const head = `{"v":1,"log":"x","n":9,"first":9,"writes":[{"tag":"t"}],"loss":{"last":{"log":"x","segment":2},"at":7,"expires":9999999999}}`
	const skew = 10 * time.Minute
	ahead := time.Now().Add(revocationlog.MaxTimeAhead + skew/2).UnixMilli()
	for name, c := range map[string]struct{ segment, lost, want int64 }{
		"before the dropped entry": {1, 0, 7 + skew.Milliseconds()},
		"after the dropped entry":  {9, 0, 0},
		"with a later time":        {1, ahead, ahead},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			w.skew = skew
			_, err := w.vault.Write(t.Context(), logPath+"/head", map[string]any{"data": map[string]string{"segment": head}}, nil)
			w.must(err)
			w.must(w.shards[0].Set(cursorKey, fmt.Sprintf(`{"position":{"log":"x","segment":%d},"lost":%d}`, c.segment, c.lost)))

			expect.Equal(t, "time", w.startSynced().guard.RevokedBefore("any"), c.want)
		})
	}
}

func TestCursorOfAnotherTypeStopsNoCheck(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	u := w.mustLogIn(w.start())
	w.shards[0].HSet(cursorKey, "a", "b")

	w.wantAccess(w.start(), u, everything)
}

func TestLogoutOfAllUsersTakesEffectWhileVaultIsDown(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	u := w.mustLogIn(p)
	w.vault.Seal(true)

	logErr, redisErr := w.startCommand().guard.RecordLogoutAll(t.Context(), time.Now())
	w.wantError(logErr, vaultapi.ErrSealed)
	w.must(redisErr)

	for range 2 {
		w.wantError(p.guard.Sync(t.Context()), vaultapi.ErrSealed)
	}
	w.wantAccess(p, u, 0)
	expect.Equal(t, "calls of OnLogoutAll", p.logoutsOfAll.Load(), 1)
}

func TestLogoutOfAllUsersReportsTheCursorsFailure(t *testing.T) {
	t.Parallel()
	for command, wantOfSync := range map[string]error{"get": errInjected, "evalsha": nil} {
		t.Run(command, func(t *testing.T) {
			w := newWorld(t, 1)
			p := w.startHooked(func(cmd redis.Cmder, send func() error) error {
				if cmd.Name() == command {
					return errInjected
				}
				return send()
			})

			logErr, redisErr := p.guard.RecordLogoutAll(t.Context(), time.Now())

			w.must(logErr)
			w.wantError(redisErr, errInjected)
			w.wantError(p.guard.Sync(t.Context()), wantOfSync) // checks can use a server that only rejects writes
		})
	}
}

func TestOnlyTheFirstCheckReadsTheCursor(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	u := w.mustLogIn(w.start())
	var reads atomic.Int32
	p := w.startHooked(func(cmd redis.Cmder, send func() error) error {
		if cmd.Name() == "get" && cmd.Args()[1] == cursorKey {
			reads.Add(1)
		}
		return send()
	})

	w.wantAccess(p, u, everything)

	expect.Equal(t, "reads", reads.Load(), 1)
}
