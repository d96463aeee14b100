package harness

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// KeyTimes holds the timing settings for a Stack's signing keys. The fields are named after
// the corresponding settings in signet.yaml. For the minimum values, see
// docs/reference/signet-yaml.md#constraints-between-settings.
type KeyTimes struct {
	// Per-ring settings.
	PublishDelay, MaxTTL, RotationPeriod, RetireMargin time.Duration
	// Settings in the keys section.
	RefreshInterval, JWKSMaxAge, StaleIfError, ClockSkew time.Duration
	// TTL is tokens.ttl. Zero selects Signet's default. All other fields are required.
	TTL time.Duration
}

// These are defaults for Options.Times. They are as short as Signet's configuration
// validation allows, so that a test can afford to wait until a newly rotated key starts
// signing.
const (
	RefreshInterval = 200 * time.Millisecond
	PublishDelay    = 5 * time.Second
)

var defaultTimes = KeyTimes{
	PublishDelay: PublishDelay, MaxTTL: 10 * time.Minute, RotationPeriod: 24 * time.Hour, RetireMargin: 6 * time.Second,
	RefreshInterval: RefreshInterval, JWKSMaxAge: time.Second, StaleIfError: time.Second, ClockSkew: time.Second,
}

// ringSettings returns the per-ring settings in YAML flow style.
func (k *KeyTimes) ringSettings() string {
	return fmt.Sprintf("publish_delay: %s, max_ttl: %s, rotation_period: %s, retire_margin: %s",
		k.PublishDelay, k.MaxTTL, k.RotationPeriod, k.RetireMargin)
}

// sections returns the keys and tokens sections of the configuration.
func (k *KeyTimes) sections(revokedKIDs []string) string {
	keys := fmt.Sprintf("keys: {refresh_interval: %s, jwks_max_age: %s, stale_if_error: %s, clock_skew: %s, revoked_kids: [%s]}\n",
		k.RefreshInterval, k.JWKSMaxAge, k.StaleIfError, k.ClockSkew, strings.Join(revokedKIDs, ", "))
	if k.TTL > 0 {
		keys += fmt.Sprintf("tokens: {ttl: %s}\n", k.TTL)
	}
	return keys
}

// writeConfig writes a replica's configuration to a file with the given name, such as
// signet-0.yaml, and returns the file's path.
func (s *Stack) writeConfig(t testing.TB, name, publicAddr, opsAddr string) string {
	t.Helper()
	var b strings.Builder
	if s.options.Name != "" {
		b.WriteString("name: " + s.options.Name + "\n")
	}
	b.WriteString("issuer: " + s.issuer + "\n")
	// With "drain: 0s", the replica exits on SIGTERM without waiting for a load balancer.
	b.WriteString("listen: {address: \"" + publicAddr + "\", drain: 0s}\nops: {address: \"" + opsAddr + "\"}\n")
	b.WriteString("vault:\n  address: http://" + s.VaultLink.Addr + "\n  insecure: true\n")
	b.WriteString("  auth: {method: approle, role_id: {file: credentials/role_id}, secret_id: {file: credentials/secret_id}}\n")
	if s.options.Keeper {
		b.WriteString("keeper: {vault: {auth: {method: approle, role_id: {file: keeper/role_id}, secret_id: {file: keeper/secret_id}}}}\n")
	}
	b.WriteString("rings:\n")
	for _, r := range s.options.Rings {
		rsaBits := ""
		if r.RSABits > 0 {
			rsaBits = ", rsa_bits: " + strconv.Itoa(r.RSABits)
		}
		b.WriteString("  - {name: " + r.Name + ", algorithm: " + r.Algorithm + rsaBits + ", " + s.options.Times.ringSettings() + "}\n")
	}
	b.WriteString(s.options.Times.sections(s.RevokedKIDs))
	b.WriteString("redis: " + s.redisSection() + "\n")
	if len(s.options.Refresh) > 0 {
		b.WriteString("refresh:\n")
		for key, value := range s.options.Refresh {
			b.WriteString("  " + key + ": " + value + "\n")
		}
	}
	b.WriteString("clients: {file: clients.yaml}\n")
	fmt.Fprintf(&b, "audit: {stdout: false, file: %q, replica: %q, fsync: %s}\n",
		s.recordsFile(name), strings.TrimSuffix(name, ".yaml"), cmp.Or(s.options.Fsync, "everysec"))
	text := b.String()
	if s.options.EditConfig != nil {
		text = s.options.EditConfig(text)
	}
	return s.write(t, name, text)
}

// redisSection returns the redis section in YAML flow style.
func (s *Stack) redisSection() string {
	servers := s.options.RedisServers
	if servers == nil {
		servers = &RedisServers{Addresses: []string{s.RedisLink.Addr}}
	}
	// Raise the timeout, because on a busy machine Redis can take longer than the default
	// and replicas would treat that as an outage. Failover tests (Options.RedisServers)
	// are the exception, because they measure behavior under the default timeout.
	timeout := ""
	if s.options.RedisServers == nil {
		timeout = ", timeout: 1s"
	}
	return fmt.Sprintf(`{addresses: ["%s"], master_name: "%s", cluster: %t, insecure: true%s}`,
		strings.Join(servers.Addresses, `", "`), servers.MasterName, servers.Cluster, timeout)
}

// writeClients writes a clients.yaml that defines the Demo and Other clients, followed by
// those in Options.Clients.
func (s *Stack) writeClients(t testing.TB) {
	t.Helper()
	const policy = `
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
`
	s.write(t, "clients.yaml", "clients:\n"+
		"  - id: demo\n    secrets: [\""+s.Demo.Hash+"\"]\n    grants: [client_credentials, refresh_token, issue]"+policy+"    introspect: true\n    sessions: all\n"+
		"  - id: other\n    secrets: [\""+s.Other.Hash+"\"]\n    grants: [refresh_token, issue]"+policy+"    sessions: own\n"+
		s.options.Clients)
}

// write writes a file in the stack's directory and returns its path. The write is atomic
// because a replica may be watching the file.
func (s *Stack) write(t testing.TB, name, content string) string {
	t.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path+".new", []byte(content), 0o600); err != nil {
		t.Fatalf("writing %s: %v", name, err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatalf("writing %s: %v", name, err)
	}
	return path
}

// recordsFile returns the path of a replica's issuance records, given the name or path
// of its configuration file.
func (s *Stack) recordsFile(config string) string {
	dir := cmp.Or(s.options.Records, s.dir)
	return filepath.Join(dir, filepath.Base(config)+".jsonl")
}
