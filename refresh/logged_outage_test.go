package refresh_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"signet/redis/redisstate"
	"signet/refresh"
	"signet/testutil/expect"
	"signet/vaultkeys/revocationlog"
)

func TestAcknowledgedRevocationHoldsWhileRedisIsDown(t *testing.T) {
	t.Parallel()
	forEachRevocation(t, func(w *world, p *process, r revocation, revoked, other *user) {
		second := w.startSynced()
		w.must(r.revoke(w.t.Context(), p, revoked))

		w.shards[0].setDown(true)
		for _, p := range []*process{second, w.start()} {
			w.wantAccessWithoutRedis(p, revoked, everything&^r.ends)
			w.wantAccessWithoutRedis(p, other, everything)
			expect.Equal(w.t, "the status says so", p.guard.Status().WithoutRedis, true)
		}
	})
}

func TestRevocationWhileRedisIsDownTakesEffect(t *testing.T) {
	t.Parallel()
	forEachRevocation(t, func(w *world, p *process, r revocation, revoked, other *user) {
		ctx := w.t.Context()
		w.shards[0].setDown(true)
		err := r.revoke(ctx, w.startCommand(), revoked)
		if r.name == "reuse" || r.name == "own sid" { // only the session's record shows either
			w.wantError(err, refresh.ErrUnavailable)
			expect.Equal(w.t, "it claims an effect", errors.Is(err, redisstate.ErrOnlyLogged), false)
			w.wantAccessWithoutRedis(p, revoked, everything)
			return
		}
		w.wantError(err, redisstate.ErrOnlyLogged)
		w.wantAccessWithoutRedis(p, revoked, everything&^r.ends)

		w.shards[0].setDown(false)
		w.wantAccess(p, revoked, everything&^r.ends)
		w.wantAccess(p, other, everything)

		w.must(p.repair(ctx))
		w.wantAccess(w.startCommand(), revoked, everything&^r.ends)
	})
}

func TestRevocationThatNoStoreHasClaimsNoEffect(t *testing.T) {
	t.Parallel()
	forEachRevocation(t, func(w *world, p *process, r revocation, revoked, _ *user) {
		w.shards[0].setDown(true)
		w.vault.Seal(true)

		err := r.revoke(w.t.Context(), p, revoked)
		if err == nil || errors.Is(err, redisstate.ErrOnlyLogged) || errors.Is(err, redisstate.ErrNotLogged) {
			w.t.Errorf("got error %v, want one that claims no effect", err)
		}
		w.wantUnavailable(p, revoked)
	})
}

func TestRevocationWithoutRedisHasVaultsTime(t *testing.T) {
	t.Parallel()
	const skew = -10 * time.Minute
	w := newWorld(t, 1)
	w.vault.Skew(skew)
	w.shards[0].setDown(true)
	command := w.startCommand()

	_, _, err := command.RevokeAll(t.Context(), refresh.Owner{Subject: "user:alice"})
	w.wantError(err, redisstate.ErrOnlyLogged)

	entries, _, err := command.log.NewReader().Next(t.Context())
	w.must(err)
	if ahead := time.Until(time.UnixMilli(entries[0].At)); ahead > skew || ahead < skew-time.Minute {
		t.Errorf("the revocation is dated %s ahead, want about %s", ahead, skew)
	}
}

func TestLogoutOfAllUsersHoldsWhileRedisIsDown(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	u := w.mustLogIn(p)
	w.shards[0].setDown(true)

	logErr, redisErr := w.startCommand().guard.RecordLogoutAll(t.Context(), time.Now())
	w.must(logErr)
	w.wantError(redisErr, redisstate.ErrUnavailable)
	w.wantAccessWithoutRedis(p, u, 0)
}

func TestTokenOfAnotherClientsSessionNeedsRedis(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	u := w.mustLogIn(p)
	u.token.LogSuffices = false
	w.shards[0].setDown(true)

	_, err := p.Denied(t.Context(), u.token)
	w.wantError(err, refresh.ErrUnavailable)
}

func TestFullLogDoesNotTakeThePlaceOfRedis(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.slots = 4
	p, second := w.startSynced(), w.startSynced()
	for !p.log.Full() {
		w.logOut(p, 1)
	}
	u, other := w.mustLogIn(p), w.mustLogIn(p)

	err := named("subject").revoke(t.Context(), p, u)
	w.wantError(err, revocationlog.ErrFull)
	w.wantError(err, redisstate.ErrNotLogged)
	w.wantAccess(second, u, 0)
	w.wantAccess(second, other, everything)

	w.shards[0].setDown(true)
	w.wantUnavailable(second, u) // which has not read the log since it filled
}

// Redis responds, and may hold a revocation that the log lacks.
func TestLogDoesNotTakeThePlaceOfDamagedTime(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(*shard, string){
		"text":  func(s *shard, key string) { _ = s.Set(key, "junk") },
		"range": func(s *shard, key string) { _ = s.Set(key, strings.Repeat("9", 20)) },
		"type":  func(s *shard, key string) { s.Del(key); s.HSet(key, "a", "b") },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			p := w.startSynced()
			u := w.mustLogIn(p)
			w.vault.Seal(true)
			_ = named("subject").revoke(t.Context(), w.startCommand(), u) // it reaches only Redis
			w.vault.Seal(false)
			for _, key := range w.shards[0].Keys() {
				if strings.HasPrefix(key, "signet:nu:") {
					damage(w.shards[0], key)
				}
			}

			w.wantUnavailable(p, u)
		})
	}
}

func TestRedisThatRejectsWritesKeepsServingChecks(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p, s := w.startSynced(), w.shards[0]
	revoked, other := w.mustLogIn(p), w.mustLogIn(p)
	s.with(func() { s.readOnly = true })

	w.wantError(named("sid").revoke(t.Context(), p, revoked), redisstate.ErrOnlyLogged)
	second := w.start()
	if second.repair(t.Context()) == nil {
		t.Error("the copy has succeeded")
	}
	w.wantAccess(second, revoked, sessionlessToken)
	w.wantAccess(second, other, everything)
}

func TestExchangeNeedsACurrentRedis(t *testing.T) {
	t.Parallel()
	for name, trouble := range map[string]func(*world){
		"down":      func(w *world) { w.shards[0].setDown(true) },
		"untrusted": func(w *world) { w.vault.Seal(true); w.shards[0].restart() },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			p := w.startSynced()
			u := w.mustLogIn(p)

			trouble(w)

			w.wantError(p.CheckNew(t.Context(), u.token), refresh.ErrUnavailable)
			w.wantError(p.CheckNew(t.Context(), u.sessionless), refresh.ErrUnavailable)
		})
	}
}

func TestFailureOfTheFirstOfSeveralRevocationsIsReported(t *testing.T) {
	t.Parallel()
	for name, revoke := range map[string]func(context.Context, *process) error{
		"logouts": func(ctx context.Context, p *process) error {
			_, err := p.RevokeLogin(ctx, refresh.Logout{Name: "a", Until: time.Now()}, refresh.Logout{Name: "b", Until: time.Now()})
			return err
		},
		"owners": func(ctx context.Context, p *process) error {
			_, _, err := p.RevokeEach(ctx, []refresh.Owner{{Subject: "a"}, {Subject: "b"}})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			p := w.startSynced()
			w.shards[0].failNext(1, "EVALSHA")

			w.wantError(revoke(t.Context(), p), redisstate.ErrOnlyLogged)
		})
	}
}

func TestIncompleteCountOfTheFirstOwnerIsReported(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	w.vault.Hook(func(context.Context, string, string) { w.shards[0].failNext(2, "ZRANGE") })

	_, more, err := p.RevokeEach(t.Context(), []refresh.Owner{{Subject: "a"}, {Subject: "b"}})

	w.must(err)
	expect.Equal(t, "more", more, true)
}

func TestFirstCheckWithoutRedisReadsTheLogOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	u := w.mustLogIn(w.start())
	w.shards[0].setDown(true)
	p := w.start()

	_, err := p.Denied(t.Context(), u.token)

	w.must(err)
	expect.Equal(t, "reads", p.log.NextSync()-1, 1)
}
