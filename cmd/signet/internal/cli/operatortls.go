package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"signet/config"
)

// operatorTLS overrides the configured TLS settings with the Vault CLI's environment
// variables. Use the result only for connections that carry the operator's token.
// Otherwise, a check of Signet's own credentials could succeed because of the
// operator's certificate.
func operatorTLS(t config.VaultTLS) (config.VaultTLS, error) {
	t.ServerName = cmp.Or(os.Getenv("VAULT_TLS_SERVER_NAME"), t.ServerName)
	cert, key := os.Getenv("VAULT_CLIENT_CERT"), os.Getenv("VAULT_CLIENT_KEY")
	if (cert == "") != (key == "") {
		return t, errors.New("set both VAULT_CLIENT_CERT and VAULT_CLIENT_KEY, or neither")
	}
	if cert == "" {
		return t, nil
	}
	// Do not quote a value unless it names a file, because it may be the private key itself.
	for _, name := range []string{"VAULT_CLIENT_CERT", "VAULT_CLIENT_KEY"} {
		if _, err := os.Stat(os.Getenv(name)); err != nil { //nolint:gosec // G703: the operator names the file
			return t, fmt.Errorf("%s must be the path of a PEM file: %w", name, errors.Unwrap(err))
		}
	}
	t.Cert, t.Key = cert, key
	return t, nil
}
