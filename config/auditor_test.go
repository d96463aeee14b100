package config_test

import (
	"testing"

	"signet/config"
)

func TestAuditorNamespaceDefault(t *testing.T) {
	for setting, want := range map[string]string{"": "/", "namespace: org/team": "org/team"} {
		t.Run(want, func(t *testing.T) {
			c, err := config.Parse("signet.yaml", []byte(`issuer: https://tokens.example.com
rings: [{name: signet-es256}]
redis: {tls: {}}
auditor: {vault: {auth: {method: kubernetes, role: signet-auditor}}}
vault:
  address: https://vault.example.com:8200
  auth: {method: token_file, token_file: token}
  `+setting))
			if err != nil {
				t.Fatal(err)
			}
			if got := c.Auditor.Namespace; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
