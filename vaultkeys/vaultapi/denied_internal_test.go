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
