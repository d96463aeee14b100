package connect

import (
	"fmt"
	"path/filepath"
	"time"

	"signet/config"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultcheck"
	"signet/vaultkeys/vaultspec"
)

// Vault returns a connection to the Vault server described by v. The connection's
// User-Agent header identifies Signet and its version in Vault's audit log.
func Vault(v config.Vault, version string, c vaultapi.Config) (*vaultapi.Conn, error) {
	if v.Unresolved != nil {
		return nil, v.Unresolved
	}
	c.Address = v.Address
	c.Namespace = v.Namespace
	c.CACert = v.CACert
	c.TLS = vaultapi.TLSConfig(v.TLS)
	c.UserAgent = "signet/" + version
	conn, err := vaultapi.New(c)
	if err != nil {
		return nil, fmt.Errorf("connecting to Vault at %s: %w", v.Address, err)
	}
	return conn, nil
}

// Credentials returns the Vault credentials for the given auth settings. Secrets are reread on
// each use, so they can be rotated without a restart.
func Credentials(a config.Auth, advice vaultapi.SecretIDAdvice) vaultapi.Credentials {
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
		return vaultapi.AppRole(vaultapi.AppRoleConfig{Mount: a.Mount, RoleID: a.RoleID.Read, SecretID: a.SecretID.Read, Advice: advice})
	}
}

// VaultLogin describes the role that the given auth settings need. With token auth, another
// program logs in to Vault on Signet's behalf by an unknown auth method. In that case the
// result is the zero value, whose method defaults to AppRole.
func VaultLogin(a config.Auth) vaultspec.Login {
	if a.UsesSuppliedToken() {
		return vaultspec.Login{}
	}
	return vaultspec.Login{
		Method:       a.Method,
		Mount:        a.Mount,
		RoleName:     a.Role,
		RoleIDFile:   absPath(a.RoleID.File),
		SecretIDFile: absPath(a.SecretID.File),
	}
}

// absPath converts path to an absolute path, unless it is empty. This is necessary because
// `signet vault init` prints these paths for use in signet.yaml, where a relative path
// would resolve against a different directory.
func absPath(path string) string {
	if path == "" {
		return ""
	}
	abs, err := filepath.Abs(path)
	if err != nil {
		return path
	}
	return abs
}

// VaultSpec returns the keys, policies and roles that cfg needs in Vault.
func VaultSpec(cfg *config.Config) vaultspec.Spec {
	spec := vaultspec.Spec{
		Name:   cfg.Name,
		Mount:  cfg.Vault.TransitMount,
		Rings:  cfg.Rings,
		JWTs:   vaultspec.KeysOf(cfg.JWTs),
		MACKey: cfg.Refresh.MACKey,
		Issuer: VaultLogin(cfg.Vault.Auth),

		RevocationLog: cfg.Vault.RevocationLog,
	}
	if cfg.Keeper != nil {
		spec.Keeper = VaultLogin(cfg.Keeper.Auth)
	}
	return spec
}

// VaultCheck returns the configuration for checking that Vault is set up as expected. The
// caller supplies the connections, which differ between `signet vault check` and `signet
// serve`.
func VaultCheck(cfg *config.Config) vaultcheck.Config {
	formerKeys, _ := cfg.Keys.Former.Keys(time.Now()) // Config.CheckFiles reports the error
	return vaultcheck.Config{
		Spec:            VaultSpec(cfg),
		FormerKeys:      formerKeys,
		ConfigPath:      cfg.Path(),
		ClockSkew:       cfg.Keys.ClockSkew,
		InNamespace:     cfg.Vault.Namespace != "",
		IssuerTokenFile: cfg.Vault.Auth.Method == config.AuthTokenFile,
		KeeperTokenFile: cfg.Keeper != nil && cfg.Keeper.Auth.Method == config.AuthTokenFile,
	}
}
