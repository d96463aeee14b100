package cli

import (
	"testing"

	"signet/config"
	"signet/testutil"
)

func TestOperatorTLS(t *testing.T) {
	t.Chdir(t.TempDir())
	testutil.WriteFile(t, "my.pem", "")
	testutil.WriteFile(t, "my.key", "")
	configured := config.VaultTLS{Cert: "service.pem", Key: "service.key", ServerName: "vault"}

	for _, tt := range []struct {
		name, cert, key, serverName string
		want                        config.VaultTLS
		wantErr                     bool
	}{
		{name: "no environment variables", want: configured},
		{name: "certificate", cert: "my.pem", key: "my.key", want: config.VaultTLS{Cert: "my.pem", Key: "my.key", ServerName: "vault"}},
		{name: "server name", serverName: "other", want: config.VaultTLS{Cert: "service.pem", Key: "service.key", ServerName: "other"}},
		{name: "certificate without key", cert: "my.pem", wantErr: true},
		{name: "key without certificate", key: "my.key", wantErr: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Setenv("VAULT_CLIENT_CERT", tt.cert)
			t.Setenv("VAULT_CLIENT_KEY", tt.key)
			t.Setenv("VAULT_TLS_SERVER_NAME", tt.serverName)
			got, err := operatorTLS(configured)
			if (err != nil) != tt.wantErr || (err == nil && got != tt.want) {
				t.Errorf("got %+v, %v, want %+v (error: %t)", got, err, tt.want, tt.wantErr)
			}
		})
	}
}
