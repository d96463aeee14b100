package redisconn

import (
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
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
