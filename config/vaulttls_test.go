package config_test

import (
	"strings"
	"testing"

	"signet/config"
)

func parseVault(settings string) (*config.Config, error) {
	return config.Parse("/etc/signet/signet.yaml", []byte(`issuer: https://tokens.example.com
rings: [{name: signet-es256}]
redis: {tls: {}}
vault: {auth: {method: token_file, token_file: token}, `+settings+"}\n"))
}

func TestVaultTLS(t *testing.T) {
	c, err := parseVault(`address: "https://vault", tls: {cert: c.pem, key: /k.pem, server_name: vault.internal}`)
	if err != nil {
		t.Fatal(err)
	}
	if want := (config.VaultTLS{Cert: "/etc/signet/c.pem", Key: "/k.pem", ServerName: "vault.internal"}); c.Vault.TLS != want {
		t.Errorf("got %+v, want %+v", c.Vault.TLS, want)
	}
}

func TestInvalidVaultTLS(t *testing.T) {
	for settings, want := range map[string]string{
		`address: "https://vault", tls: {cert: c.pem}`:                   "vault.tls.cert: is set without key",
		`address: "https://vault", tls: {ca_cert: ca.pem}`:               "move it to vault.ca_cert",
		`address: "https://vault", tls: {server_name: "vault:8200"}`:     "vault.tls.server_name: is not a hostname",
		`address: "https://vault", tls: {server_name: "https://vault"}`:  "vault.tls.server_name: is not a hostname",
		`address: "http://vault", insecure: true, tls: {server_name: a}`: "vault.tls: has no effect over http",
	} {
		if _, err := parseVault(settings); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", settings, err, want)
		}
	}
}
