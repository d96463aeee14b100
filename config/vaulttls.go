package config

import (
	"strings"

	"signet/internal/strictyaml"
)

// VaultTLS holds the optional TLS settings for connections to Vault. They apply to all auth
// methods.
type VaultTLS struct {
	// Cert and Key are the PEM files of a client certificate. Either both are set or both
	// are empty. With AuthCert, the login request presents the auth method's certificate
	// instead.
	Cert, Key string
	// ServerName is the name to expect in Vault's certificate. It defaults to the host in
	// Vault's address.
	ServerName string
}

func (l *loader) vaultTLS(vault *strictyaml.Map) VaultTLS {
	m := vault.Map("tls")
	t := VaultTLS{ServerName: m.String("server_name", "")}
	t.Cert, t.Key = l.certificate(m)
	if m.Has("ca_cert") { // an easy mistake, because redis.tls has this setting
		m.Reject("ca_cert", "is not a setting of vault.tls", "move it to vault.ca_cert")
	}
	if t != (VaultTLS{}) && vault.Bool("insecure") {
		vault.Reject("tls", "has no effect over http", "use an https address and remove insecure")
	}
	if strings.ContainsAny(t.ServerName, "/ ") || hostPortProblem(t.ServerName) == "" {
		m.Reject("server_name", "is not a hostname", "use a name from Vault's certificate, without a scheme or port")
	}
	return t
}
