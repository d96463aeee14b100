package refresh_test

import (
	"context"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/redis/redisstate"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/revocationlog"
	"signet/vaultkeys/vaultapi"
)

// A load balancer sends new connections to the promoted server, and leaves the others open.
func TestConnectionsToFormerPrimaryAreRetired(t *testing.T) {
	t.Parallel()
	w, promoted := newWorld(t, 1), startShard(t)
	var address atomic.Pointer[string]
	address.Store(new(w.shards[0].Addr()))
	db := redis.NewClient(&redis.Options{
		MaxRetries: -1, ReadTimeout: time.Minute, Protocol: 2, PipelineReadBufferSize: 1 << 16, // which gives pipelines their own pool
		Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, *address.Load())
		},
	})
	p := w.startWith(db, false)
	w.must(p.repair(t.Context()))
	w.must(p.denied.Deny(t.Context(), "revoked", time.Hour))

	address.Store(new(promoted.Addr()))
	busy := db.Conn()
	w.must(busy.Ping(t.Context()).Err()) // so that the next command needs a new connection
	w.must(p.repair(t.Context()))
	w.must(busy.Close())

	expect.Equal(t, "the promoted server has the revocation", promoted.Exists("signet:jti:revoked"), true)
}

func TestChangedRedisWaitsForOneReadAndNoWrite(t *testing.T) {
	t.Parallel()
	for _, shards := range []int{1, 3} {
		w := newWorld(t, shards)
		p := w.startSynced()
		u := w.mustLogIn(p)
		w.vault.Seal(true)
		w.wantAccess(p, u, everything)

		for _, s := range w.shards {
			s.restart()
		}
		w.wantUnavailable(p, u)
		expect.Equal(t, "untrusted", p.guard.Status().Untrusted, true)
		expect.Equal(t, "gauge", testutil.MetricSum(t, p.metrics, "signet_redis_untrusted_servers"), 1)

		w.vault.Seal(false)
		reads, writes := w.vault.Calls("read", logPath+"/head"), w.vault.Calls("write", logPath+"/head")
		w.wantAccess(p, u, everything)
		if n := w.vault.Calls("read", logPath+"/head") - reads; n < 1 || n > shards {
			t.Errorf("got %d reads, want one for each of at most %d servers", n, shards)
		}
		expect.Equal(t, "writes", w.vault.Calls("write", logPath+"/head")-writes, 0)
	}
}

// A proxy presents one of its shards after another, or a migration is taken back.
func TestKnownServerIsRepairedButNeedsNoRead(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p, s := w.startSynced(), w.shards[0]
	s.restart()
	u := w.mustLogIn(p)
	w.must(p.repair(t.Context()))

	w.vault.Seal(true)
	s.with(func() { s.runID -= 2 })
	s.restart()
	w.wantAccess(p, u, everything)
	expect.Equal(t, "a copy is due", p.guard.Status().Copying, true)
}

func TestNewConnectionToServerWithoutIdentityWaitsForNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	s := w.shards[0]
	s.with(func() { s.noInfo = true })
	p, second := w.startSynced(), w.startSynced()
	u, other := w.mustLogIn(p), w.mustLogIn(second)
	restore := s.backUp()
	w.must(named("sid").revoke(t.Context(), p, u))

	restore()
	s.restart()
	reads := w.vault.Calls("read", logPath+"/head")
	w.wantAccess(second, other, everything)
	expect.Equal(t, "reads", w.vault.Calls("read", logPath+"/head"), reads)

	w.must(second.poll(t.Context()))
	w.wantAccess(second, u, sessionlessToken)
}

func TestChangedRedisIsNeverTrustedUnidentified(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*shard){
		"INFO fails":      func(s *shard) { s.failNext(math.MaxInt, "INFO") },
		"it is a replica": func(s *shard) { s.with(func() { s.readOnly = true }) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			p := w.startSynced()
			u := w.mustLogIn(p)
			w.vault.Seal(true)

			change(w.shards[0])
			w.shards[0].restart()

			w.wantUnavailable(p, u)
		})
	}
}

// Redis responds, and has a revocation that the log lacks.
func TestLogDoesNotTakeThePlaceOfUntrustedRedis(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := w.startSynced()
	u := w.mustLogIn(p)
	w.vault.Seal(true)
	w.wantError(named("access token").revoke(t.Context(), w.startCommand(), u), redisstate.ErrNotLogged)
	w.vault.Seal(false)
	w.shards[0].restart()

	var failed atomic.Bool
	w.vault.Fail(func(string, string) error {
		if !failed.Swap(true) {
			return vaultapi.ErrUnavailable
		}
		return nil
	})
	_, err := p.Denied(t.Context(), u.token)

	w.wantError(err, redisstate.ErrUntrusted)
}

func TestDoubtAboutRedisSpeedsUpReadsOfTheLog(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		noInfo  bool
		trouble func(*shard)
		want    bool
	}{
		"none":                          {false, func(*shard) {}, false},
		"a change":                      {false, (*shard).restart, true},
		"a connection without identity": {true, (*shard).restart, true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1) // its listener would keep the bubble's time from passing
			w.shards[0].with(func() { w.shards[0].noInfo = c.noInfo })
			synctest.Test(t, func(t *testing.T) {
				w.t = t
				p := w.startSynced()
				ctx, stop := context.WithCancel(t.Context())
				var running sync.WaitGroup
				running.Go(func() { _ = p.log.Run(ctx) })
				time.Sleep(2 * revocationlog.PollInterval)

				c.trouble(w.shards[0])
				w.must(p.guard.Sync(ctx))
				before := p.log.NextSync()
				time.Sleep(revocationlog.PollInterval / 2)

				expect.Equal(t, "read several times", p.log.NextSync()-before > 1, c.want)
				stop()
				running.Wait()
			})
		})
	}
}
