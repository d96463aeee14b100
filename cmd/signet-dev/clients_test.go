package main

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"signet/testutil"
	"signet/testutil/expect"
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

func TestDefaultJWTPassesWithAnyClients(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"no client test":   "clients: [{id: app}]",
		"test is disabled": "clients: [{id: test, enabled: false}]",
		"test is a client": "clients: [{id: test}]",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			i := start(t, map[string]string{"SIGNET_DEV_CLIENTS": testutil.TempFile(t, "clients.yaml", text)})
			status, members := i.post("", "/dev/jwt", "", "{}")
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, i.issuer+"/v1/verify?audience=https%3A%2F%2Fapi.example.com", http.NoBody)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Authorization", "Bearer "+i.requireString(status, members, "jwt"))

			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close() //nolint:errcheck // read-only

			expect.Equal(t, "status", resp.StatusCode, http.StatusNoContent)
		})
	}
}

func TestOwnClaimsKeepTheirDigits(t *testing.T) {
	t.Parallel()
	const want = `"own_claims":{"n":[9007199254740993,0.0000001]}`
	s := settings{rings: []ring{{name: "a"}}}
	got, err := s.withIDsAsSecrets("clients.yaml", []byte(`clients: [{id: app, `+want+`}]`), "")
	if err != nil || !strings.Contains(got, want) {
		t.Errorf("got %s and %v, want %s", got, err, want)
	}
}
