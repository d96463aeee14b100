package stack

import (
	"fmt"
	"strings"
)

func ringName(algorithm string) string { return "signet-" + strings.ToLower(algorithm) }

// The key times are short, so that the user can watch a rotation. They obey the same rules as in
// production (docs/configuration.md#guards):
//
//	publish_delay   10s >= jwks_max_age 3s + stale_if_error 3s + refresh_interval 1s + 2 * clock_skew 1s = 9s
//	rotation_period  4h >  publish_delay 10s + max_ttl 5m
//	retire_margin   10s >= 2 * clock_skew 1s + refresh_interval 1s + the request deadline 3s = 6s
//
// A publish_delay of 10s is too short for JWT libraries, which keep old keys for longer
// (docs/verifying.md). Signet logs a warning about it at its start.
const (
	ringTimes = "publish_delay: 10s, max_ttl: 5m, rotation_period: 4h, retire_margin: 10s"
	keyTimes  = "keys: {refresh_interval: 1s, jwks_max_age: 3s, stale_if_error: 3s, clock_skew: 1s}"
)

// addresses are host:port of each part of the stack; public and ops are both Signet's.
type addresses struct{ public, ops, vault, redis string }

// records is the file for issuance records.
func signetYAML(a addresses, algorithms []string, rsaBits int, records string) string {
	var b strings.Builder
	b.WriteString("# Made by the devstack at every start; changes do not last.\n")
	fmt.Fprintf(&b, "issuer: http://%s\n", a.public)
	fmt.Fprintf(&b, "listen: {address: %q, drain: 0s}\n", a.public)
	fmt.Fprintf(&b, "ops: {address: %q}\n", a.ops)
	fmt.Fprintf(&b, "vault:\n  address: http://%s\n  insecure: true # no TLS: all on one machine\n", a.vault)
	b.WriteString("  auth: {method: approle, role_id: {file: credentials/role_id}, secret_id: {file: credentials/secret_id}}\n")
	b.WriteString("rings:\n")
	for _, algorithm := range algorithms {
		size := ""
		if rsaBits != 0 && (strings.HasPrefix(algorithm, "RS") || strings.HasPrefix(algorithm, "PS")) {
			size = fmt.Sprintf("rsa_bits: %d, ", rsaBits)
		}
		fmt.Fprintf(&b, "  - {name: %q, algorithm: %q, %s%s}\n", ringName(algorithm), algorithm, size, ringTimes)
	}
	b.WriteString(keyTimes + "\n")
	b.WriteString("keeper: {trim_after: 24h, vault: {auth: {method: approle, role_id: {file: keeper/role_id}, secret_id: {file: keeper/secret_id}}}}\n")
	fmt.Fprintf(&b, "redis: {addresses: [%q], insecure: true, timeout: 1s} # the embedded one is slow\n", a.redis)
	b.WriteString("tokens: {ttl: 5m}\nclients: {file: clients.yaml}\n")
	fmt.Fprintf(&b, "audit: {stdout: false, file: %q, replica: devstack}\n", records)
	return b.String()
}

func clientsYAML(secretHash string) string {
	return `# Made by the devstack at every start; changes last until it ends.
clients:
  - id: ` + demoClient + `
    secrets: ["` + secretHash + `"]
    grants: [client_credentials, refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: [profile, "orders:*"]
    claims: [tenant, roles]
    introspect: true
    sessions: all
`
}
