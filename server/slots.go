package server

import (
	"net"
	"sync"
	"sync/atomic"
)

// connectionSlots is a semaphore that limits the total number of open connections across
// several listeners. Its capacity is the limit.
type connectionSlots chan struct{}

// limit returns a listener whose connections each hold a slot until they are closed.
func (s connectionSlots) limit(l net.Listener) net.Listener {
	closed := make(chan struct{})
	return &limitedListener{Listener: l, slots: s, closed: closed, markClosed: sync.OnceFunc(func() { close(closed) })}
}

type limitedListener struct {
	net.Listener

	slots      connectionSlots
	closed     <-chan struct{}
	markClosed func()
}

// Accept acquires a slot only after it has accepted a connection. Otherwise an idle
// listener would hold a slot that another listener needs.
func (l *limitedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	select {
	case l.slots <- struct{}{}:
		return &limitedConn{Conn: conn, release: sync.OnceFunc(func() { <-l.slots })}, nil
	case <-l.closed:
		_ = conn.Close()
		return nil, net.ErrClosed
	}
}

func (l *limitedListener) Close() error {
	l.markClosed()
	return l.Listener.Close()
}

type limitedConn struct {
	net.Conn

	release  func()
	received atomic.Bool // whether the peer has sent any data, which a TCP health check does not
}

func (c *limitedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 && !c.received.Load() {
		c.received.Store(true)
	}
	return n, err
}

func (c *limitedConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}
