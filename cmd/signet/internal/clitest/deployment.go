package clitest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/go-jose/go-jose/v4"

	"signet/audit"
	"signet/audit/schematest"
	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/testutil"
	"signet/vaultkeys/vaulttest"
)

// ValidConfig is a valid signet.yaml. It expects files named "token" and "clients.yaml" in
// the same directory.
const ValidConfig = `issuer: https://tokens.example.com
listen: {address: "127.0.0.1:0"}
vault: {address: "https://vault.example.com:8200", auth: {method: token, token: {file: token}}}
rings: [{name: signet-es256, algorithm: ES256}]
redis: {tls: {}}
`

// WriteConfig writes files to a new directory and returns the path of its signet.yaml.
func WriteConfig(t *testing.T, files map[string]string) string {
	t.Helper()
	return filepath.Join(NewDir(t, files), "signet.yaml")
}

// FakeTransit starts a fake transit engine that contains the keys that a replica needs.
func FakeTransit(t *testing.T) (fake *vaulttest.Fake, address string) {
	t.Helper()
	fake = vaulttest.New(nil)
	fake.CreateKey("signet-es256", "ecdsa-p256")
	fake.CreateKey("signet-refresh", "hmac")
	server := httptest.NewServer(fake)
	t.Cleanup(server.Close)
	return fake, server.URL
}

// A Deployment consists of a fake Vault, a fake Redis and a configuration that defines a
// single ring, "es".
type Deployment struct {
	Vault  *vaulttest.Fake
	Redis  *miniredis.Miniredis
	Config string // path of signet.yaml
}

// NewDeployment starts a Deployment and sets VAULT_TOKEN to an operator's token.
func NewDeployment(t *testing.T) *Deployment {
	t.Helper()
	fake, address := FakeTransit(t)
	d := &Deployment{Vault: fake, Redis: miniredis.RunT(t)}
	d.Vault.Strict = true // reject non-string parameters, as the Vault policies do
	d.Vault.CreateKey("es", "ecdsa-p256")
	t.Setenv("VAULT_TOKEN", "operator-token")
	d.Config = testutil.TempFile(t, "signet.yaml", `issuer: https://tokens.example.com
vault:
  address: `+address+`
  insecure: true
  auth: {method: token, token: {env: UNSET}}
rings:
  - {name: es}
redis: {addresses: ["`+d.Redis.Addr()+`"], insecure: true}
`)
	return d
}

// ReadCommandRecords reads the audit records that commands have written to path. It checks
// that they form a single intact chain, and returns those with the given event type.
func ReadCommandRecords(t *testing.T, path string, event audit.Event) (found []audit.Record) {
	t.Helper()
	schematest.Check(t, testutil.ReadFile(t, path))
	summary, err := records.Read(t.Context(), logscan.Source{Paths: []string{path}}, nil, func(r *records.Record) error {
		full, err := r.Full()
		if full.Event == event {
			found = append(found, full)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(summary.Replicas) != 1 || !summary.Replicas[0].Intact {
		t.Errorf("got %+v, want one intact chain", summary.Replicas)
	}
	return found
}

// NewJWKs returns two public keys with the kids "es" and "rs".
func NewJWKs(t *testing.T) (es256, rs256 jose.JSONWebKey) {
	t.Helper()
	ec, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	rs, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	es256 = jose.JSONWebKey{Key: &ec.PublicKey, KeyID: "es", Algorithm: "ES256", Use: "sig"}
	rs256 = jose.JSONWebKey{Key: &rs.PublicKey, KeyID: "rs", Algorithm: "RS256", Use: "sig"}
	return es256, rs256
}
