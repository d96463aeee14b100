package cli

import (
	"cmp"
	"errors"
	"os"

	"signet/config"
)

// operatorTLS applies the Vault CLI's TLS variables to the configured settings. The result is
// only for connections that carry the operator's token, so that a check of Signet's own
// credentials cannot pass by using the operator's certificate.
func operatorTLS(t config.VaultTLS) (config.VaultTLS, error) {
	t.ServerName = cmp.Or(os.Getenv("VAULT_TLS_SERVER_NAME"), t.ServerName)
	cert, key := os.Getenv("VAULT_CLIENT_CERT"), os.Getenv("VAULT_CLIENT_KEY")
	if (cert == "") != (key == "") {
		return t, errors.New("set both VAULT_CLIENT_CERT and VAULT_CLIENT_KEY, or neither")
	}
	if cert != "" {
		t.Cert, t.Key = cert, key
	}
	return t, nil
}
