package refresh_test

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
	"signet/testutil/expect"
)

// A load balancer sends new connections to the promoted server, and leaves the others open.
func TestReplayDoesNotUseConnectionsToFormerPrimary(t *testing.T) {
	t.Parallel()
	w, promoted := newWorld(t, 1), startShard(t)
	promoted.with(func() { promoted.runID = 7 })
	var address atomic.Pointer[string]
	address.Store(new(w.shards[0].Addr()))
	db := redis.NewClient(&redis.Options{
		MaxRetries: -1, ReadTimeout: time.Minute, Protocol: 2, PipelineReadBufferSize: 1 << 16, // which gives pipelines their own pool
		Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, *address.Load())
		},
	})
	p := w.startWith(db)
	w.must(p.guard.Sync(t.Context()))
	w.must(p.denied.Deny(t.Context(), "revoked", time.Hour))

	address.Store(new(promoted.Addr()))
	busy := db.Conn()
	w.must(busy.Ping(t.Context()).Err()) // so that the next command needs a new connection
	w.must(p.guard.Sync(t.Context()))
	w.must(busy.Close())

	expect.Equal(t, "the promoted server has the revocation", promoted.Exists("signet:jti:revoked"), true)
}

// A pipelineHook replaces the execution of pipelines.
type pipelineHook func(cmds []redis.Cmder, send func() error) error

func (pipelineHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (pipelineHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h pipelineHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return h(cmds, func() error { return next(ctx, cmds) })
	}
}

func TestFailedSecondAttemptDoesNotKeepUntrustedResults(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	db := w.connect()
	var attempts atomic.Int32
	var p *process
	db.AddHook(pipelineHook(func(cmds []redis.Cmder, send func() error) error {
		if cmds[0].Name() != "get" {
			return send()
		}
		if attempts.Add(1) > 1 {
			return net.ErrClosed
		}
		w.shards[0].with(func() { w.shards[0].runID++ })
		return cmp.Or(p.guard.Sync(t.Context()), send())
	}))
	p = w.startWith(db)
	w.must(p.guard.Sync(t.Context()))
	stopped, stop := context.WithCancel(t.Context())
	stop()
	w.must(p.guard.Run(stopped)) // only a guard that runs makes a second attempt

	_, err := p.IsLoggedOut(t.Context(), refresh.Login{SignedAt: time.Now()}, refresh.Owner{Subject: "user:alice", ClientID: "login"})

	expect.Equal(t, "attempts", attempts.Load(), 2)
	expect.Equal(t, "the result is unavailable", errors.Is(err, refresh.ErrUnavailable), true)
}
