package vaultserver

import (
	"net"
	"net/http"
	"sync"
)

// unusedConns tracks connections that have not sent a request, so that they can be closed
// on shutdown. HTTP clients open such connections speculatively. Left open, they would make
// http.Server.Shutdown wait five seconds, which would slow down every test that stops a
// Vault.
type unusedConns struct {
	mu    sync.Mutex
	conns map[net.Conn]struct{}
}

// track is an http.Server.ConnState hook.
func (u *unusedConns) track(conn net.Conn, state http.ConnState) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if state != http.StateNew {
		delete(u.conns, conn)
		return
	}
	if u.conns == nil {
		u.conns = map[net.Conn]struct{}{}
	}
	u.conns[conn] = struct{}{}
}

// close closes the unused connections. Call it only after the server has stopped accepting
// new connections.
func (u *unusedConns) close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for conn := range u.conns {
		_ = conn.Close()
	}
}
