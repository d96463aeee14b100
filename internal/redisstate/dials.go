package redisstate

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
)

// dialsOnly is embedded in hooks that change only how go-redis dials. It leaves commands as they are.
type dialsOnly struct{}

func (dialsOnly) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (dialsOnly) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

// finishDials is a hook that lets go-redis finish opening a connection after its caller has given up.
// The next caller then gets the connection.
//
// Without the hook go-redis dials with the deadline of the caller's command. That may be too short with
// Sentinels, because a Sentinel must be asked first, over a connection of its own. If the deadline
// passes, both connections are thrown away, and the next caller begins again. While many callers dial
// over TLS, none of them might ever connect.
type finishDials struct {
	dialsOnly

	timeout time.Duration // for asking a Sentinel and connecting to Redis together
}

func (d finishDials) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), d.timeout)
		defer cancel()
		conn, err := next(ctx, network, addr)
		if t, ok := conn.(*tls.Conn); ok && err == nil {
			return tlsConn{t}, nil
		}
		return conn, err
	}
}

// tlsConn is a TLS connection that lets the pool notice when the server has closed it. go-redis looks at
// the socket of each connection that it takes from the pool, but a tls.Conn does not give it the socket.
// After a restart of the server, or ACL LOAD, each connection in the pool would then fail one caller.
type tlsConn struct{ *tls.Conn }

// SyscallConn returns the socket. go-redis discards the connection if the socket is closed, or has data to read: no
// command is waiting for an answer, so that is the alert by which TLS announces the end. This needs RESP2. With RESP3
// go-redis would try to read the data as a pushed message, and might wait for ever.
func (c tlsConn) SyscallConn() (syscall.RawConn, error) {
	socket, ok := c.NetConn().(syscall.Conn)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return socket.SyscallConn()
}

// redialRefused is a hook that keeps go-redis dialling a server that refuses connections. A refusal
// comes at once, so dialling again costs no time.
//
// Without the hook go-redis stops dialling after as many failed dials as the pool has places. It then
// returns the last error to every caller, and tries again only once a second. Sessions would stay
// unavailable for up to a second after Redis is back. The hook changes that only for refusals: callers
// of a server that does not answer still get the last error.
type redialRefused struct{ dialsOnly }

func (redialRefused) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := next(ctx, network, addr)
		if errors.Is(err, syscall.ECONNREFUSED) {
			return refusedConn{err}, nil
		}
		return conn, err
	}
}

// refusedConn stands for a connection that the server refused. Each use of it returns the error. The pool
// discards it when it looks at the socket, or at the latest when a command uses it.
type refusedConn struct{ err error }

func (r refusedConn) Read([]byte) (int, error)              { return 0, r.err }
func (r refusedConn) Write([]byte) (int, error)             { return 0, r.err }
func (r refusedConn) SyscallConn() (syscall.RawConn, error) { return nil, r.err }
func (refusedConn) Close() error                            { return nil }
func (refusedConn) LocalAddr() net.Addr                     { return &net.TCPAddr{} }
func (refusedConn) RemoteAddr() net.Addr                    { return &net.TCPAddr{} }
func (refusedConn) SetDeadline(time.Time) error             { return nil }
func (refusedConn) SetReadDeadline(time.Time) error         { return nil }
func (refusedConn) SetWriteDeadline(time.Time) error        { return nil }
