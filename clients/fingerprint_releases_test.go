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

// The expected fingerprints come from release 0.21.0, whose default was `audience: any`. A
// fingerprint stands for what the entry allows, so only that of the default has changed.
func TestFingerprintFollowsAssertionAudience(t *testing.T) {
	t.Parallel()
	const issuerOnly, endpointToo uint32 = 0xd5395634, 0x7cc11b24
	for setting, want := range map[string]uint32{"": issuerOnly, ", audience: issuer": issuerOnly, ", audience: any": endpointToo} {
		if got := fingerprint(t, `clients: [{id: billing, keys: {url: "https://billing.example.com/keys"`+setting+"}}]\n"); got != want {
			t.Errorf("keys with %q: got fingerprint %#x, want %#x", setting, got, want)
		}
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
