package refresh_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/testutil/expect"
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
