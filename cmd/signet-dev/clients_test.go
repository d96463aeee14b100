package main

import (
	"net/http"
	"net/url"
	"testing"

	"signet/testutil"
)

func TestAudienceScopes(t *testing.T) {
	t.Parallel()
	file := testutil.TempFile(t, "clients.yaml", `clients:
  - {id: app, grants: [client_credentials], scopes: [write], audiences: [stock, {audience: billing, scopes: [read]}]}
`)
	i := start(t, map[string]string{"SIGNET_DEV_CLIENTS": file})
	for audience, want := range map[string]int{"stock": http.StatusOK, "billing": http.StatusBadRequest} {
		form := url.Values{"grant_type": {"client_credentials"}, "audience": {audience}, "scope": {"write"}}
		if status, members := i.postForm("app", "/oauth2/token", form); status != want {
			t.Errorf("write at %s: got %d, %v, want %d", audience, status, members, want)
		}
	}
}
