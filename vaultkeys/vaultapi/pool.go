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

// nodeCannotServe reports whether e is a response that a new connection might avoid, as from
// a sealed node, a demoted cluster or an ingress that no longer leads to Vault. That is every
// response that means "unavailable", except those of a working node that asks for a retry.
func (e *Error) nodeCannotServe() bool {
	responded := e.Status != 0 && !errors.Is(e, errTimeout) && !errors.Is(e, errCanceled)
	working := errors.Is(e, errLagging) || errors.Is(e, ErrRateLimited) || errors.Is(e, ErrConflict)
	return responded && errors.Is(e, ErrUnavailable) && !working
}
