package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"signet/config"
	"signet/internal/envvar"
)

// operatorTLS overrides the configured TLS settings with the Vault CLI's environment
// variables. Use the result only for connections that carry the operator's token.
// Otherwise, a check of Signet's own credentials could succeed because of the
// operator's certificate.
func operatorTLS(t config.VaultTLS) (config.VaultTLS, error) {
	t.ServerName = cmp.Or(envvar.VaultTLSServerName.Get(), t.ServerName)
	cert, key := envvar.VaultClientCert.Get(), envvar.VaultClientKey.Get()
	if (cert == "") != (key == "") {
		return t, fmt.Errorf("set both %s and %s, or neither", envvar.VaultClientCert, envvar.VaultClientKey)
	}
	if cert == "" {
		return t, nil
	}
	// Do not quote a value unless it names a file, because it may be the private key itself.
	for _, name := range []envvar.Name{envvar.VaultClientCert, envvar.VaultClientKey} {
		if _, err := os.Stat(name.Get()); err != nil {
			return t, fmt.Errorf("%s must be the path of a PEM file: %w", name, errors.Unwrap(err))
		}
	}
	t.Cert, t.Key = cert, key
	return t, nil
}
