package clients_test

import (
	"strings"
	"testing"

	"signet/clients"
)

// The expected fingerprint comes from release 0.4.0. If the fingerprint changed between
// releases, the SignetClientsDiffer alert would fire during every upgrade.
func TestFingerprintIsStableAcrossReleases(t *testing.T) {
	t.Parallel()
	const text = `issuers:
  - {name: prod, issuer: "https://kubernetes.example.com"}
clients:
  - id: login
    secrets: ["` + hashA + `"]
    assertions: [{issuer: prod, subject: "system:serviceaccount:shop:login"}]
    grants: [issue, refresh_token, token_exchange]
    subjects: ["user:*"]
    audiences: [https://api.example.com]
    exchanges: [https://login.example.com]
    scopes: ["orders:*"]
    claims: [tenant]
    ttl: 2m
    idle: 1h
    grace: 1m
    ring: long
    typ: JWT
    introspect: true
    sessions: own
  - {id: orders, secrets: ["` + hashB + `"], grants: [client_credentials], audiences: [https://api.example.com]}
`

	if got, want := fingerprint(t, text), uint32(0xf13abbe8); got != want {
		t.Errorf("got fingerprint %#x, want %#x", got, want)
	}

	enabled := strings.Replace(text, "{id: orders,", "{id: orders, enabled: true,", 1)
	if fingerprint(t, enabled) != fingerprint(t, text) {
		t.Error("writing out the default of enabled changed the fingerprint")
	}

	withDPoP := strings.Replace(text, "{id: orders,", "{id: orders, dpop: true,", 1)
	if fingerprint(t, withDPoP) == fingerprint(t, text) {
		t.Error("enabling DPoP did not change the fingerprint")
	}
}

func fingerprint(t *testing.T, text string) uint32 {
	t.Helper()
	cfg := newConfig(t, text)
	var result clients.LoadResult
	cfg.OnLoad = func(l clients.LoadResult) { result = l }
	if _, err := openStrict(cfg); err != nil {
		t.Fatal(err)
	}
	return result.Fingerprint
}
