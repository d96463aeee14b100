package refresh_test

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/redis/go-redis/v9"

	"signet/redisstate"
	"signet/refresh"
	"signet/testutil"
)

// A lossFixture is a store with a restorer, on a Redis that can go back in time.
type lossFixture struct {
	*fixture

	restorer *redisstate.Restorer
	other    *refresh.Store // another process, which remembers nothing
	metrics  *prometheus.Registry
	log      testutil.LogBuffer
}

func newLossFixture(t *testing.T, replicasAck int) *lossFixture {
	t.Helper()
	f := &lossFixture{fixture: newFixture(t, startMiniredis(t)), metrics: prometheus.NewRegistry()}
	f.other = f.store
	f.restorer = redisstate.New(redisstate.StateConfig{Redis: f.harness.Redis}).Restorer(redisstate.RestorerConfig{
		Logger: slog.New(slog.NewTextHandler(&f.log, nil)), Registerer: f.metrics, Now: f.harness.Now,
	})
	f.configure(func(c *refresh.Config) { c.Restorer, c.ReplicasAck, c.Grace = f.restorer, replicasAck, 0 })
	return f
}

// backUp returns a function that takes Redis back to its current data.
func (f *lossFixture) backUp() (restore func()) {
	db, ctx := f.harness.Redis, f.ctx()
	commands := [][]any{{"FLUSHALL"}}
	for _, key := range db.Keys(ctx, "*").Val() {
		if value, err := db.Get(ctx, key).Result(); err == nil {
			commands = append(commands, []any{"SET", key, value})
		}
		for _, z := range db.ZRangeWithScores(ctx, key, 0, -1).Val() {
			commands = append(commands, []any{"ZADD", key, z.Score, z.Member})
		}
		commands = append(commands, []any{"PEXPIREAT", key, f.serverNow().Add(db.PTTL(ctx, key).Val()).UnixMilli()})
	}
	return func() {
		for _, command := range commands {
			f.must(db.Do(ctx, command...).Err())
		}
	}
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// sync runs the restorer, and checks how many revocations it has restored so far.
func (f *lossFixture) sync(wantRestored float64) {
	f.t.Helper()
	if unconfirmed := f.restorer.Sync(f.ctx()); unconfirmed != 0 {
		f.t.Fatalf("%d revocations are unconfirmed", unconfirmed)
	}
	restored := testutil.MetricSum(f.t, f.metrics, "signet_revocations_restored_total")
	if logged := strings.Contains(f.log.String(), "Redis lost revocations"); restored != wantRestored || logged != (restored > 0) {
		f.t.Fatalf("restored %v revocations, want %v; log: %s", restored, wantRestored, &f.log)
	}
}

func (f *lossFixture) wantNothingRemembered() {
	f.t.Helper()
	before := f.hooks.count()
	f.restorer.Sync(f.ctx())
	if sent := f.hooks.count() - before; sent != 0 {
		f.t.Fatalf("the restorer sent %d commands, want none", sent)
	}
}

const loginName = "login:alice"

// A target is a session that every kind of revocation can end.
type target struct {
	sid, used, newest string
	signedAt          time.Time
}

func (f *lossFixture) createTarget() target {
	f.t.Helper()
	used, _ := f.createFromLogin(f.serverNow(), loginName)
	newest, session := f.mustRefresh(used)
	return target{sid: session.SID, used: used, newest: newest, signedAt: f.serverNow()}
}

type revokeFunc func(context.Context, *refresh.Store, target) error

func revokeOwner(o refresh.Owner) revokeFunc {
	return func(ctx context.Context, s *refresh.Store, _ target) error {
		_, _, err := s.RevokeAll(ctx, o)
		return err
	}
}

var revocations = map[string]struct {
	writes float64 // how many it takes to restore the revocation
	revoke revokeFunc
}{
	"token": {1, func(ctx context.Context, s *refresh.Store, t target) error {
		_, err := s.RevokeToken(ctx, t.newest, client)
		return err
	}},
	"sid": {1, func(ctx context.Context, s *refresh.Store, t target) error {
		_, err := s.Revoke(ctx, t.sid, refresh.Owner{ClientID: client})
		return err
	}},
	"reuse": {1, func(ctx context.Context, s *refresh.Store, t target) error {
		if _, err := s.Check(ctx, t.used, client, ""); !errors.Is(err, refresh.ErrReuse) {
			return err
		}
		return nil
	}},
	"logout": {2, func(ctx context.Context, s *refresh.Store, t target) error {
		_, err := s.RevokeLogin(ctx, loginName, t.signedAt)
		return err
	}},
	"subject":            {1, revokeOwner(refresh.Owner{Subject: subject})},
	"client":             {1, revokeOwner(refresh.Owner{ClientID: client})},
	"subject and client": {1, revokeOwner(refresh.Owner{Subject: subject, ClientID: client})},
}

func TestLostRevocationIsRestored(t *testing.T) {
	t.Parallel()
	for name, c := range revocations {
		// The server has no replicas, so with 1 each revocation is applied but fails.
		for replicasAck := range 2 {
			t.Run(name+"/replicas_ack="+strconv.Itoa(replicasAck), func(t *testing.T) {
				f := newLossFixture(t, replicasAck)
				revoked := f.createTarget()
				restore := f.backUp()
				if err := c.revoke(f.ctx(), f.store, revoked); (err != nil) != (replicasAck > 0) {
					t.Fatalf("revoking: got error %v", err)
				}
				f.takeEvents()
				f.sync(0)

				f.harness.Advance(2 * time.Hour) // longer than a tombstone lasts
				restore()
				f.wantActive(revoked.sid)
				later := f.createTarget()
				f.sync(c.writes)
				f.wantInactive(revoked.sid)
				f.wantRejected(revoked.newest, refresh.CauseRevoked)
				f.mustRefresh(later.newest)
				f.wantNoEvents()

				f.harness.Advance(25 * time.Hour) // the cursor expires, which is no loss
				f.sync(c.writes)
				f.harness.Advance(72 * time.Hour)
				f.wantNothingRemembered()
			})
		}
	}
}

// The first attempt may have failed at another replica after Redis had applied it.
func TestRetriedRevocationIsRestored(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"token", "sid", "logout"} {
		t.Run(name, func(t *testing.T) {
			f, c := newLossFixture(t, 0), revocations[name]
			revoked := f.createTarget()
			restore := f.backUp()
			f.must(c.revoke(f.ctx(), f.other, revoked))
			f.must(c.revoke(f.ctx(), f.store, revoked))
			restore()
			f.sync(c.writes)
			f.wantInactive(revoked.sid)
		})
	}
}

func TestFailedRevocationIsNotRemembered(t *testing.T) {
	t.Parallel()
	for name, c := range revocations {
		t.Run(name, func(t *testing.T) {
			f := newLossFixture(t, 0)
			kept := f.createTarget()
			f.hooks.intercept("", func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
				if modeOf(cmd) == "check" {
					return next(ctx, cmd)
				}
				cmd.SetErr(context.DeadlineExceeded)
				return context.DeadlineExceeded
			})
			f.wantUnavailable(c.revoke(f.ctx(), f.store, kept))
			f.wantNothingRemembered()
		})
	}
}

func TestIneffectiveRevocationIsNotRemembered(t *testing.T) {
	t.Parallel()
	f := newLossFixture(t, 0)
	kept := f.createTarget()
	_, err := f.store.RevokeToken(f.ctx(), kept.newest, "other")
	f.wantCause(err, refresh.CauseClient)
	_, err = f.store.Revoke(f.ctx(), kept.sid, refresh.Owner{ClientID: "other"})
	f.must(err)
	_, err = f.store.Revoke(f.ctx(), refresh.NewFamily().SID(), refresh.Owner{})
	f.must(err)
	f.wantNothingRemembered()
}

func TestSessionIsRememberedUntilItsOwnExpiry(t *testing.T) {
	t.Parallel()
	f := newLossFixture(t, 0)
	session := newSession()
	session.ExpiresAt = f.serverNow().Add(time.Hour)
	token, _ := f.createAs(t, session)
	_, err := f.store.RevokeToken(f.ctx(), token, client)
	f.must(err)
	f.harness.Advance(time.Hour)
	f.wantNothingRemembered()
}

func TestLogoutWhileRedisIsEmpty(t *testing.T) {
	t.Parallel()
	f := newLossFixture(t, 0)
	revoked := f.createTarget()
	restore := f.backUp()
	f.must(f.harness.Redis.FlushAll(f.ctx()).Err())
	for range 2 { // the caller writes a record for each sid
		if sid, err := f.store.RevokeToken(f.ctx(), revoked.newest, client); sid != revoked.sid || err != nil {
			t.Fatalf("RevokeToken = %q, %v, want %q", sid, err, revoked.sid)
		}
	}
	f.sync(0)
	restore()
	f.sync(1)
	f.wantRejected(revoked.newest, refresh.CauseRevoked)
}

func TestRestoredLogoutRevokesSessionsThatItMissed(t *testing.T) {
	t.Parallel()
	f := newLossFixture(t, 0)
	missed := f.createTarget()
	restore := f.backUp()
	f.must(f.harness.Redis.FlushAll(f.ctx()).Err())
	f.revokeLogin(loginName, missed.signedAt, 0)
	f.sync(0)
	restore()

	f.keys.SetDown(true)
	if unconfirmed := f.restorer.Sync(f.ctx()); unconfirmed != 1 {
		t.Fatalf("%d revocations are unconfirmed while sessions cannot be read, want 1", unconfirmed)
	}
	f.keys.SetDown(false)
	f.sync(1)
	f.wantInactive(missed.sid)
	if _, loggedOut := f.createFromLogin(missed.signedAt, loginName); !loggedOut {
		t.Error("the identity provider's token can still start a session")
	}
}

func TestTimeFromWrongClockIsNeverRestored(t *testing.T) {
	t.Parallel()
	for _, repairer := range []string{"this process", "another process"} {
		t.Run(repairer, func(t *testing.T) {
			f := newLossFixture(t, 0)
			revoke, empty := revocations["subject"].revoke, f.backUp()
			f.harness.Advance(10 * time.Hour)
			f.must(revoke(f.ctx(), f.store, target{}))
			f.sync(0)
			f.harness.Advance(-10 * time.Hour)
			wrong := f.backUp()
			if repairer == "this process" {
				f.must(revoke(f.ctx(), f.store, target{}))
				wrong() // the repair is restored like any other revocation
			} else {
				f.must(revoke(f.ctx(), f.other, target{}))
			}
			f.restorer.Sync(f.ctx())
			f.mustRefresh(f.createTarget().newest)

			// By now, nothing about the time itself shows that it was wrong.
			f.harness.Advance(9*time.Hour + 30*time.Minute)
			empty()
			later := f.createTarget()
			f.restorer.Sync(f.ctx())
			f.mustRefresh(later.newest)
			if got := testutil.MetricSum(t, f.metrics, "signet_revocations_forgotten_total"); got != 1 {
				t.Errorf("forgot %v revocations, want 1", got)
			}
		})
	}
}

func TestRestoringWaitsForSlowRedisClock(t *testing.T) {
	t.Parallel()
	f := newLossFixture(t, 0)
	now := f.serverNow()
	f.restorer = redisstate.New(redisstate.StateConfig{Redis: f.harness.Redis}).Restorer(redisstate.RestorerConfig{
		Logger: slog.New(slog.DiscardHandler), Now: func() time.Time { return now },
	})
	f.configure(func(c *refresh.Config) { c.Restorer = f.restorer })
	revoked := f.createTarget()
	restore := f.backUp()
	f.must(revocations["subject"].revoke(f.ctx(), f.store, revoked))
	restore()
	f.harness.Advance(-2 * time.Hour)
	f.restorer.Sync(f.ctx())
	f.create() // fails if the time was restored
	f.harness.Advance(2 * time.Hour)
	f.restorer.Sync(f.ctx())
	f.wantInactive(revoked.sid)
}

func TestRepeatRevokeAll(t *testing.T) {
	t.Parallel()
	f := newLossFixture(t, 0)
	owner := refresh.Owner{Subject: subject}
	repeat := func(at time.Time, want bool, wantErr error) {
		t.Helper()
		if changed, err := f.store.RepeatRevokeAll(f.ctx(), owner, at, 0); changed != want || !errors.Is(err, wantErr) {
			t.Fatalf("RepeatRevokeAll = %v, %v, want %v, %v", changed, err, want, wantErr)
		}
	}
	at := f.serverNow()
	repeat(at.Add(-73*time.Hour), false, nil) // all that it covers has expired
	repeat(at.Add(time.Hour+time.Millisecond), false, refresh.ErrFutureTime)
	revoked := f.createTarget()
	f.harness.Advance(time.Millisecond)
	later := f.createTarget()

	f.configure(func(c *refresh.Config) { c.Absolute = time.Hour })
	repeat(at, true, nil)
	repeat(at, false, nil)
	repeat(at.Add(-time.Minute), false, nil)
	f.wantInactive(revoked.sid)
	f.wantActive(later.sid)
	if ttl := f.harness.Redis.PTTL(f.ctx(), "signet:nu:"+hashTag(subject)).Val(); ttl != 72*time.Hour {
		t.Errorf("got TTL %v, want the lifetime that the sessions started with", ttl)
	}
	if _, err := f.store.RepeatRevokeAll(f.ctx(), refresh.Owner{}, at, 0); err == nil {
		t.Error("an empty owner was accepted")
	}
	f.configure(func(c *refresh.Config) { c.ReplicasAck = 1 })
	repeat(at, false, refresh.ErrUnavailable)
}
