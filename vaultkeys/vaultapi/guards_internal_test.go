package vaultapi

import (
	"net/http"
	"testing"
)

func TestOnlyOwnTransitRequestClearsDenial(t *testing.T) {
	t.Parallel()
	sign := call{method: http.MethodPost, path: "transit/sign/main", token: "own"}
	for name, c := range map[string]struct {
		allowed    call
		wantDenied bool
	}{
		"signature":     {sign, false},
		"token lookup":  {call{method: http.MethodGet, path: "auth/token/lookup-self", token: "own"}, true},
		"another token": {call{method: http.MethodPost, path: sign.path, token: "other"}, true},
	} {
		conn, s := &Conn{}, &session{token: "own", owned: true, transit: &transitResults{}}
		conn.recordResult(s, sign, ErrPermissionDenied)
		conn.recordResult(s, c.allowed, nil)
		if got := s.onlyDenied(); got != c.wantDenied {
			t.Errorf("%s: onlyDenied = %t, want %t", name, got, c.wantDenied)
		}
	}
}

func TestReconnectReplacesRouteInUse(t *testing.T) {
	t.Parallel()
	for _, proxied := range []bool{false, true} {
		old := &http.Transport{}
		direct, p := newPool(old), &proxy{transport: newPool(old)}
		p.inUse.Store(proxied)
		transport{base: direct, proxy: p}.reconnect()
		newDirect, newProxied := direct.current.Load() != old, p.transport.current.Load() != old
		if newProxied != proxied || newDirect == proxied {
			t.Errorf("proxy in use: %t; replaced direct connections: %t, proxied connections: %t", proxied, newDirect, newProxied)
		}
	}
}
