package connect

import (
	"fmt"
	"path/filepath"

	"signet/admin/vaultcheck"
	"signet/admin/vaultinit"
	"signet/config"
	"signet/vaultkeys/vaultapi"
)

// Vault returns a connection to the Vault of a configuration. Its requests name this program and its version, so that
// people recognise them in Vault's audit log.
func Vault(v config.Vault, version string, c vaultapi.Config) (*vaultapi.Conn, error) {
	c.Address = v.Address
	c.Namespace = v.Namespace
	c.CACert = v.CACert
	c.UserAgent = "signet/" + version
	conn, err := vaultapi.New(c)
	if err != nil {
		return nil, fmt.Errorf("connecting to Vault at %s: %w", v.Address, err)
	}
	return conn, nil
}

// Credentials returns the login to Vault that the configuration describes. It reads the secrets
// from their files each time, so that they can be replaced while the process runs.
func Credentials(a config.Auth) vaultapi.Credentials {
	jwt := vaultapi.JWTConfig{Mount: a.Mount, Role: a.Role, File: a.JWTFile}
	switch a.Method {
	case config.AuthToken:
		return vaultapi.Token(a.Token.Read)
	case config.AuthTokenFile:
		return vaultapi.TokenFile(a.TokenFile)
	case config.AuthKubernetes:
		return vaultapi.Kubernetes(jwt)
	case config.AuthJWT:
		return vaultapi.JWT(jwt)
	case config.AuthCert:
		return vaultapi.Cert(vaultapi.CertConfig{Mount: a.Mount, Role: a.Role, Cert: a.Cert, Key: a.Key})
	default:
		return vaultapi.AppRole(vaultapi.AppRoleConfig{Mount: a.Mount, RoleID: a.RoleID.Read, SecretID: a.SecretID.Read})
	}
}

// SetAuth sets the login for which `signet vault init` makes a role. If the configuration only has
// a Vault token, another program has logged in, by a method that Signet does not know. Then
// SetAuth leaves l as it is, and `signet vault init` makes an AppRole.
func SetAuth(l *vaultinit.Login, a config.Auth) {
	if a.Method == config.AuthToken || a.Method == config.AuthTokenFile {
		return
	}
	l.Method = a.Method
	l.Mount = a.Mount
	l.RoleName = a.Role
	l.RoleIDFile = absolute(a.RoleID.File)
	l.SecretIDFile = absolute(a.SecretID.File)
}

// absolute returns the absolute form of a path, and "" for "". `signet vault init` prints these
// paths for signet.yaml. A relative path would be wrong there: in signet.yaml it begins at the
// directory of that file, and not at the current directory.
func absolute(path string) string {
	if path == "" {
		return ""
	}
	whole, err := filepath.Abs(path)
	if err != nil {
		return path
	}
	return whole
}

// VaultInitConfig returns o with the values that follow from Signet's configuration: the names of
// keys, policies and roles, and the logins that the roles are for.
func VaultInitConfig(cfg *config.Config, o vaultinit.Config) vaultinit.Config {
	o.ConfigPath = cfg.Path()
	o.Address = cfg.Vault.Address
	o.Mount = cfg.Vault.TransitMount
	o.Name = cfg.Name
	o.IssuerURL = cfg.Issuer
	o.Rings = cfg.Rings
	o.MACKey = cfg.Refresh.MACKey
	o.JWTs = vaultinit.KeysOf(cfg.JWTs)
	SetAuth(&o.Issuer, cfg.Vault.Auth)
	if cfg.Keeper != nil {
		SetAuth(&o.Keeper, cfg.Keeper.Auth)
	}
	return o
}

// VaultCheck returns what a check of Vault expects. It leaves out the connections to Vault:
// `signet vault check` and `signet serve` use different ones.
func VaultCheck(cfg *config.Config) vaultcheck.Config {
	return vaultcheck.Config{Setup: VaultInitConfig(cfg, vaultinit.Config{}), ClockSkew: cfg.Keys.ClockSkew}
}
