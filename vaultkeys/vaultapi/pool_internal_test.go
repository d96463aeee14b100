package vaultapi

import (
	"net/http"
	"testing"
)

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
