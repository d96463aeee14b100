package integration

import (
	"errors"
	"io"
	"net"
	"sync"
	"testing"

	"signet/testutil/redistest"
)

// Proxy forwards TCP connections to a server until a test cuts them. Tests use it for an
// outage of Vault or Redis, because it works with every backend and leaves the server alone.
type Proxy struct {
	Addr string // 127.0.0.1:PORT

	target   string // host:port of the server
	listener net.Listener

	mu    sync.Mutex
	down  bool                  // between Cut and Restore
	conns map[net.Conn]struct{} // the open connections, both of clients and to the server
}

// NewProxy listens on a free port of this machine and forwards to target.
func NewProxy(t testing.TB, target string) *Proxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0") //nolint:noctx // closed by the test's cleanup
	if err != nil {
		t.Fatalf("listening: %v", err)
	}
	p := &Proxy{Addr: l.Addr().String(), target: target, listener: l, conns: map[net.Conn]struct{}{}}
	var running sync.WaitGroup
	running.Go(func() { p.accept(&running) })
	t.Cleanup(func() {
		_ = l.Close()
		p.Cut()
		running.Wait()
	})
	return p
}

// Cut closes every connection. New ones are closed at once until Restore is called.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = true
	for c := range p.conns {
		_ = c.Close()
	}
}

// Restore forwards new connections again.
func (p *Proxy) Restore() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = false
}

// accept forwards each new connection in a goroutine of its own, until the listener closes.
func (p *Proxy) accept(running *sync.WaitGroup) {
	for {
		client, err := p.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			continue
		}
		running.Go(func() { p.forward(client) })
	}
}

// forward connects a client with the server, and returns when both connections are closed.
func (p *Proxy) forward(client net.Conn) {
	defer p.remove(client)
	if !p.add(client) {
		return
	}
	server, err := net.Dial("tcp", p.target) //nolint:noctx // a local address
	if err != nil {
		return
	}
	defer p.remove(server)
	if !p.add(server) {
		return
	}
	var directions sync.WaitGroup
	directions.Go(func() { pipe(server, client) })
	directions.Go(func() { pipe(client, server) })
	directions.Wait()
}

// pipe copies one direction and then closes both connections, so that the other direction
// ends too.
func pipe(dst, src net.Conn) {
	_, _ = io.Copy(dst, src)
	_ = dst.Close()
	_ = src.Close()
}

// add notes an open connection for Cut. It returns false if the proxy is cut.
func (p *Proxy) add(conn net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.down {
		return false
	}
	p.conns[conn] = struct{}{}
	return true
}

// remove closes a connection and forgets it.
func (p *Proxy) remove(conn net.Conn) {
	_ = conn.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, conn)
}

// FreeAddr returns a loopback address, host:port, at which nothing listens.
func FreeAddr(t testing.TB) string {
	t.Helper()
	return "127.0.0.1:" + redistest.FreePort(t)
}
