package redisconn

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
)

// passthroughHook passes commands through unchanged. Hooks embed it and override what they
// need.
type passthroughHook struct{}

func (passthroughHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (passthroughHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

// detachedDialHook lets a dial complete after its caller has given up, so that the next
// caller can use the connection.
//
// By default, go-redis dials with the command's deadline, which can be too short when a
// Sentinel must be queried first over a separate connection. On a timeout, both connections
// are discarded and the next caller starts over. If many callers are dialing over TLS, it
// is possible that none of them ever connects.
type detachedDialHook struct {
	passthroughHook

	timeout time.Duration // covers both the Sentinel query and the connection to Redis
}

func (d detachedDialHook) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), d.timeout)
		defer cancel()
		conn, err := next(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return exposeSocket(conn), nil
	}
}

// exposeSocket wraps conn in a [tlsConn] if it is a TLS connection.
func exposeSocket(conn net.Conn) net.Conn {
	if t, ok := conn.(*tls.Conn); ok {
		return tlsConn{t}
	}
	return conn
}

// tlsConn lets the pool detect that the server has closed a TLS connection. go-redis checks
// the socket of each pooled connection before use, but tls.Conn does not expose its socket.
// Without this wrapper, one command would fail on each pooled connection after a server
// restart or an ACL LOAD.
type tlsConn struct{ *tls.Conn }

// SyscallConn returns the underlying socket. go-redis discards the connection if the socket
// is closed or has data to read. When no command is outstanding, such data can only be the
// TLS close_notify alert. The check works only with RESP2. With RESP3, go-redis would try
// to read the data as a push message and might block forever.
func (c tlsConn) SyscallConn() (syscall.RawConn, error) { return rawConn(c.NetConn()) }

func rawConn(conn net.Conn) (syscall.RawConn, error) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return socket.SyscallConn()
}

// redialHook makes go-redis keep dialing a server that refuses connections. This is cheap,
// because such dials fail immediately.
//
// After PoolSize failed dials, go-redis normally returns the last error to every caller and
// retries only once a second, so sessions would stay unavailable for up to a second after
// Redis recovers. That backoff still applies when the server does not respond at all.
type redialHook struct{ passthroughHook }

func (redialHook) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := next(ctx, network, addr)
		if errors.Is(err, syscall.ECONNREFUSED) {
			return refusedConn{err}, nil
		}
		return conn, err
	}
}

// refusedConn is a placeholder for a connection that was refused. Reads and writes fail
// with err. The pool discards the placeholder when checking its socket or, at the latest,
// on first use.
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

// recordRemote wraps o.Dialer, and returns a function that reports the IP address and port of
// the latest connection.
func recordRemote(o *redis.Options) (remote func() string) {
	var latest atomic.Value
	dial := o.Dialer
	o.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err == nil {
			latest.Store(conn.RemoteAddr().String())
		}
		return conn, err
	}
	return func() string {
		address, _ := latest.Load().(string)
		return address
	}
}

var errNoHandshake = errors.New("the server accepted the connection but did not respond to the TLS handshake, so it may not use TLS on this port")

// explainHandshake wraps a TLS dialer so that it reports errNoHandshake. A Redis server without
// TLS takes the handshake for the start of a command and waits for the rest, which would
// otherwise look like a network fault.
func explainHandshake(dial redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		op, ok := errors.AsType[*net.OpError](err)
		connected := !ok || op.Op != "dial"
		if connected && errors.Is(err, context.DeadlineExceeded) {
			return nil, fmt.Errorf("%w: %w", errNoHandshake, err)
		}
		return conn, err
	}
}
