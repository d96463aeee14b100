package vaultcheck_test

import (
	"strings"
	"testing"

	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultcheck"
)

func TestReadHeads(t *testing.T) {
	const path = "sys/config/auditing/request-headers"
	header := func(name string, hashed bool) map[string]any {
		return map[string]any{"headers": map[string]any{name: map[string]any{"hmac": hashed}}}
	}

	for name, test := range map[string]struct {
		response   map[string]any
		err        error
		want       vaultcheck.Heads
		wantAdvice string
	}{
		"unhashed":       {response: header("x-correlation-id", false), want: vaultcheck.HeadsLogged, wantAdvice: "reconcile"},
		"hashed":         {response: header("x-correlation-id", true), want: vaultcheck.HeadsNotLogged, wantAdvice: "hmac=false"},
		"another header": {response: header("correlation-id", false), want: vaultcheck.HeadsNotLogged, wantAdvice: "hmac=false"},
		"empty response": {response: map[string]any{}, want: vaultcheck.HeadsUnknown, wantAdvice: "reconcile"},
		"denied":         {err: vaultapi.ErrPermissionDenied, want: vaultcheck.HeadsUnknown, wantAdvice: "reconcile"},
	} {
		t.Run(name, func(t *testing.T) {
			operator := &fakeConn{responses: map[string]map[string]any{path: test.response}, fail: map[string]error{path: test.err}}
			got := vaultcheck.ReadHeads(t.Context(), operator)
			if _, advice := got.Explain(); got != test.want || !strings.Contains(advice, test.wantAdvice) {
				t.Errorf("got %s with the advice %q, want %s with %q", got, advice, test.want, test.wantAdvice)
			}
		})
	}

	if got := vaultcheck.ReadHeads(t.Context(), nil); got != vaultcheck.HeadsUnknown {
		t.Errorf("without a token: got %s, want unknown", got)
	}
}
