package redisconn

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/redis/go-redis/v9"
)

// A connSet holds a client's open connections. go-redis keeps them in two pools, one of them
// for pipelines, and offers no way to empty either. A connSet is safe for concurrent use.
type connSet struct {
	mu    sync.Mutex
	conns map[*trackedConn]struct{}
}

// add returns a connection that stays in the set until it is closed.
func (s *connSet) add(socket net.Conn) *trackedConn {
	conn := &trackedConn{Conn: exposeSocket(socket), set: s}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns == nil {
		s.conns = map[*trackedConn]struct{}{}
	}
	s.conns[conn] = struct{}{}
	return conn
}

func (s *connSet) all() []*trackedConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.conns))
}

func (s *connSet) retireAll() {
	for _, conn := range s.all() {
		conn.retire()
	}
}

// TrackConnections returns a function that keeps client from using any open connection again. Call
// it before the client's first request.
func TrackConnections(client *redis.Client) (retireAll func()) {
	h := &trackingHook{}
	client.AddHook(h)
	return h.conns.retireAll
}

type trackingHook struct{ conns connSet }

func (h *trackingHook) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		socket, err := next(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return h.conns.add(socket), nil
	}
}

func (*trackingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (*trackingHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

// A trackedConn is a member of a connSet.
type trackedConn struct {
	net.Conn

	set     *connSet
	retired atomic.Bool
}

// retire keeps the pool from using c again. Unlike Close, it lets a command in flight finish.
func (c *trackedConn) retire() { c.retired.Store(true) }

func (c *trackedConn) Close() error {
	c.set.mu.Lock()
	delete(c.set.conns, c)
	c.set.mu.Unlock()
	return c.Conn.Close()
}

var errRetired = errors.New("the connection is retired")

// SyscallConn makes the pool discard a connection that is closed or retired. See [tlsConn].
func (c *trackedConn) SyscallConn() (syscall.RawConn, error) {
	if c.retired.Load() {
		return nil, errRetired
	}
	return rawConn(c.Conn)
}
