package vaultapi

import (
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// reconnectInterval is the shortest time between two replacements of a pool's connections.
// Without it, every request would cost a TLS handshake while all of Vault is down.
const reconnectInterval = 5 * time.Second

// A pool is an http.RoundTripper whose connections can be replaced. A TCP load balancer
// picks a Vault node once per connection, and a sealed node keeps its connections open, so
// only a new connection reaches another node. A pool is safe for concurrent use.
type pool struct {
	current  atomic.Pointer[http.Transport]
	throttle rate.Sometimes
}

func newPool(t *http.Transport) *pool {
	p := &pool{throttle: rate.Sometimes{Interval: reconnectInterval}}
	p.current.Store(t)
	return p
}

// RoundTrip sends req over one of the current connections.
func (p *pool) RoundTrip(req *http.Request) (*http.Response, error) {
	return p.current.Load().RoundTrip(req)
}

// reconnect makes later requests use new connections, and lets requests in flight finish.
// It replaces the whole transport, because a busy connection may never be idle and would
// outlast CloseIdleConnections.
func (p *pool) reconnect() {
	p.throttle.Do(func() {
		old := p.current.Load()
		p.current.Store(old.Clone())
		old.CloseIdleConnections() // also closes the others as they become idle
	})
}

// reconnect replaces the connections of whichever route is in use.
func (t transport) reconnect() {
	if t.proxy != nil && t.proxy.inUse.Load() {
		t.proxy.transport.reconnect()
	} else if direct, ok := t.base.(*pool); ok {
		direct.reconnect()
	}
}

// nodeCannotServe reports whether e is the response of a node that cannot serve requests,
// for example because it is sealed or knows no leader. The status alone does not tell,
// because a healthy node also rejects some requests with 500.
func (e *Error) nodeCannotServe() bool {
	const firstNodeStatus = 472 // Vault's own status codes precede the 5xx range
	return e.Status >= firstNodeStatus && errors.Is(e, ErrUnavailable) && !errors.Is(e, ErrConflict)
}
