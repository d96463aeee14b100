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

// dialsOnly is embedded in hooks that only affect dialing. It passes commands through unchanged.
type dialsOnly struct{}

func (dialsOnly) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (dialsOnly) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

// finishDials is a hook that lets a dial complete after its caller has given up, so that
// the next caller gets the connection.
//
// By default go-redis dials with the command's deadline, which can be too short when a
// Sentinel must be queried first over a separate connection. On timeout both connections
// are discarded and the next caller starts over, so with many callers dialing over TLS,
// none might ever connect.
type finishDials struct {
	dialsOnly

	timeout time.Duration // covers both the Sentinel query and the connection to Redis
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

// tlsConn lets the pool detect that the server has closed a TLS connection. go-redis checks
// the socket of each pooled connection before use, but tls.Conn does not expose its socket.
// Without this wrapper, each pooled connection would fail one call after a server restart or
// ACL LOAD.
type tlsConn struct{ *tls.Conn }

// SyscallConn returns the underlying socket. go-redis discards the connection if the socket
// is closed or has data to read. With no command outstanding, such data can only be the TLS
// closing alert. The check works only with RESP2: with RESP3, go-redis would try to read a
// push message and might block forever.
func (c tlsConn) SyscallConn() (syscall.RawConn, error) {
	socket, ok := c.NetConn().(syscall.Conn)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return socket.SyscallConn()
}

// redialRefused is a hook that keeps go-redis dialing a server that refuses connections,
// which is cheap because such dials fail immediately.
//
// After PoolSize failed dials, go-redis normally returns the last error to every caller and
// retries only once a second, so sessions would stay unavailable for up to a second after
// Redis recovers. That backoff still applies to an unresponsive server.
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

// refusedConn is a placeholder for a refused connection and fails every use with err. The
// pool discards it when it checks the socket or, at the latest, on first use.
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
