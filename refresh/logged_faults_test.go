package refresh_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"

	"signet/redis/redisstate"
	"signet/refresh"
	"signet/testutil/expect"
)

// cursorKey is the cursor of a server that is not part of a cluster.
const cursorKey = "signet:jti:log:{0}"

var errInjected = errors.New("injected failure")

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

// startHooked starts a replica that has caught up, and whose later requests pass through hook.
func (w *world) startHooked(hook redis.Hook) *process {
	w.t.Helper()
	db := w.connect()
	p := w.startWith(db)
	w.must(p.guard.Sync(w.t.Context()))
	db.AddHook(hook)
	return p
}

// loseRevocation returns a user whose session is revoked in the log, but not in Redis.
func (w *world) loseRevocation() *user {
	w.t.Helper()
	p := w.startSynced()
	u := w.mustLogIn(p)
	restore := w.shards[0].backUp()
	w.must(named("sid").revoke(w.t.Context(), p, u))
	restore()
	return u
}

// evictRevocation returns a user whose revoked access token Redis has lost, although its cursor
// covers that revocation.
func (w *world) evictRevocation(p *process) *user {
	w.t.Helper()
	u := w.mustLogIn(p)
	w.must(named("access token").revoke(w.t.Context(), p, u))
	w.must(p.guard.Sync(w.t.Context()))
	w.shards[0].Del(redisstate.DenylistKey(redisstate.DefaultPrefix, u.token.ID))
	return u
}

// The server may have gone back since the first write, and then only the second one restores it.
func TestRevocationIsNotAcknowledgedWithoutItsSecondWrite(t *testing.T) {
	t.Parallel()
	forEachRevocation(t, func(w *world, p *process, r revocation, revoked, _ *user) {
		s := w.shards[0]
		w.vault.Hook(func(context.Context, string, string) { s.with(func() { s.down = true }) })

		if r.revoke(w.t.Context(), p, revoked) == nil {
			w.t.Error("the revocation was acknowledged")
		}
	})
}

func TestServerThatRejectsAnEntryIsUntrusted(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startHooked(pipelineHook(func(cmds []redis.Cmder, send func() error) error {
		if cmds[0].Name() != "eval" {
			return send()
		}
		cmds[0].SetErr(errInjected)
		return errInjected
	}))
	u := w.loseRevocation()

	if err := p.poll(t.Context()); !errors.Is(err, errInjected) {
		t.Errorf("got error %v, want %v", err, errInjected)
	}
	w.wantUnavailable(p, u)
	w.wantAccess(w.startSynced(), u, sessionlessToken)
}

func TestEntriesThatWentToAnotherServerAreAppliedAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	s := w.shards[0]
	var replayed atomic.Bool
	p := w.startHooked(pipelineHook(func(cmds []redis.Cmder, send func() error) error {
		if cmds[0].Name() != "eval" || replayed.Swap(true) {
			return send()
		}

		// The address leads to another server for this pipeline, and then to the first again.
		restore := s.backUp()
		s.restart()
		err := send()
		restore()
		s.with(func() { s.runID -= 2 })
		s.restart()
		return err
	}))
	u := w.loseRevocation()

	w.must(p.poll(t.Context()))
	w.wantAccess(p, u, sessionlessToken)
}

// A restart resets the count of evictions, so nothing shows the last ones.
func TestRestartedServerThatMayEvictReceivesTheWholeLog(t *testing.T) {
	t.Parallel()
	for name, restartBefore := range map[string]string{"before the probe": "info", "during the probe": "get"} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			var due atomic.Bool
			p := w.startHooked(commandHook(func(cmd redis.Cmder, send func() error) error {
				if cmd.Name() == restartBefore && due.Swap(false) {
					w.shards[0].restart()
				}
				err := send()
				if info, ok := cmd.(*redis.StringCmd); ok && cmd.Name() == "info" {
					info.SetVal(info.Val() + "maxmemory_policy:allkeys-lru\r\n")
				}
				return err
			}))
			u := w.evictRevocation(p)

			due.Store(true)
			w.must(p.guard.Sync(t.Context()))
			w.wantAccess(p, u, everything&^sessionToken)
		})
	}
}

// Without INFO, an outage cannot be told from a restart.
func TestServerWithoutIdentityIsUntrustedAfterAnOutage(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	var down atomic.Bool
	w.shards[0].Server().SetPreHook(func(peer *server.Peer, command string, _ ...string) bool {
		switch {
		case command == "INFO":
			peer.WriteError("ERR unknown command 'INFO'")
		case down.Load():
			peer.WriteError("ERR the server is down")
		default:
			return false
		}
		return true
	})
	p := w.startSynced()
	u := w.mustLogIn(p)

	down.Store(true)
	_ = p.guard.Sync(t.Context())
	down.Store(false)
	w.wantUnavailable(p, u)
}

func TestFailedReadOfCursorIsNoLoss(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startHooked(commandHook(func(cmd redis.Cmder, send func() error) error {
		if cmd.Name() == "get" {
			return errInjected
		}
		return send()
	}))

	if err := p.guard.Sync(t.Context()); !errors.Is(err, errInjected) {
		t.Errorf("got error %v, want %v", err, errInjected)
	}
	expect.Equal(t, "untrusted servers", p.guard.Status().Untrusted, 0)
}

func TestDamagedCursor(t *testing.T) {
	t.Parallel()
	ahead := time.Now().Add(2 * time.Hour).UnixMilli()
	for _, c := range []struct {
		name, member string
		want         access
	}{
		{"malformed member replays the whole log", `"lost":"x"`, everything &^ sessionToken},
		{"future loss is discarded", fmt.Sprint(`"lost":`, ahead), everything},
		{"future logout is discarded", fmt.Sprint(`"logout_all":`, ahead), everything},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, 1)
			u := w.evictRevocation(w.startSynced())
			text, err := w.shards[0].Get(cursorKey)
			w.must(err)
			w.must(w.shards[0].Set(cursorKey, strings.TrimSuffix(text, "}")+","+c.member+"}"))

			w.wantAccess(w.startSynced(), u, c.want)
		})
	}
}

func TestLogoutOfAllUsersIsStoredAlthoughTheCursorMoves(t *testing.T) {
	t.Parallel()
	w, at := newWorld(t, 1), time.Now()
	var moved atomic.Bool
	p := w.startHooked(commandHook(func(cmd redis.Cmder, send func() error) error {
		if cmd.Name() == "evalsha" && !moved.Swap(true) {
			w.must(w.shards[0].Set(cursorKey, "{}"))
		}
		return send()
	}))
	w.must(errors.Join(p.guard.RecordLogoutAll(t.Context(), at)))

	command := w.start()
	w.must(command.guard.Observe(t.Context()))
	expect.Equal(t, "time in Redis", command.guard.LogoutAll(), at.UnixMilli())
}

// A session that 0.21.0 started does not name its login, so only the index leads to it.
func TestLoggedLogoutRevokesSessionsWithoutReference(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p, s := w.startSynced(), w.shards[0]
	login := refresh.Login{Names: []string{"\x00login"}, SignedAt: time.Now()}
	token, started, err := p.Create(t.Context(), refresh.NewFamily(), refresh.Session{ClientID: "portal", Subject: "user:alice"})
	w.must(err)
	_, err = p.AddLogin(t.Context(), &started, login)
	w.must(err)

	s.with(func() { s.down = true })
	_, _ = p.RevokeLogin(t.Context(), login.Names[0], login.SignedAt) // it reaches only the log
	s.with(func() { s.down = false })

	if _, err := w.startSynced().Inspect(t.Context(), token, "portal"); !errors.Is(err, refresh.ErrInvalid) {
		t.Errorf("got error %v, want %v", err, refresh.ErrInvalid)
	}
}

func TestTrustedServerCatchesUpWithoutWritingToVault(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	w.evictRevocation(w.startSynced())
	writes := func() int { return w.vault.Calls("write", "signet-revocations/data/log/head") }
	before := writes()

	w.must(p.guard.Sync(t.Context()))
	expect.Equal(t, "writes", writes(), before)
}
