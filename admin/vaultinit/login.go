package vaultinit

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"signet/internal/transitname"
)

// These are the auth methods for which [Run] can create roles.
const (
	AppRole    = "approle"
	Kubernetes = "kubernetes"
	JWT        = "jwt"
	Cert       = "cert"
)

// A Login describes how the issuer or the keeper authenticates to Vault.
type Login struct {
	// Method is the auth method's type. It defaults to AppRole; for the keeper, see
	// [Config].
	Method string
	// Mount is the auth method's path. It defaults to Method.
	Mount string
	// RoleName is the name of the configured role. It is empty if the identity uses the
	// role that [Run] creates.
	RoleName string
	// Bound identifies the workload that is allowed to use the role: a Kubernetes service
	// account (NAMESPACE/NAME), a JWT subject or a PEM client certificate. It is required
	// for a new role. If it is empty, an existing role keeps its binding. AppRole does not
	// use this field.
	Bound string
	// BoundInferred indicates that Bound holds a certificate that was taken from the
	// configuration rather than specified by the operator. In that case, an existing role
	// keeps the certificate that it already has.
	BoundInferred bool
	// Audience is the audience that the workload's token must have. It applies to the
	// Kubernetes and JWT methods. If it is empty, an existing role keeps its audience, and
	// a new role is created without one.
	Audience string
	// RoleIDFile and SecretIDFile are the configured AppRole credential files, if any.
	RoleIDFile, SecretIDFile string
}

func (l *Login) setDefaults() {
	l.Method = cmp.Or(l.Method, AppRole)
	l.Mount = cmp.Or(strings.Trim(l.Mount, "/"), l.Method)
}

// Kind returns the term that messages use for a role of this auth method.
func (l Login) Kind() string {
	if l.Method == AppRole {
		return "AppRole"
	}
	return "role"
}

// Workload returns the placeholder for the --bound-to argument, or "" for AppRole.
func (l Login) Workload() string {
	return map[string]string{Kubernetes: "NAMESPACE/SERVICEACCOUNT", JWT: "SUBJECT", Cert: "CERTIFICATE.pem"}[l.Method]
}

// Role returns the API path of the named role.
func (l Login) Role(name string) string {
	if l.Method == Cert {
		return l.Path() + "/certs/" + name
	}
	return l.Path() + "/role/" + name
}

// Path returns the API path of the auth method.
func (l Login) Path() string {
	l.setDefaults()
	return "auth/" + l.Mount
}

func (l *Login) validate() error {
	if !transitname.ValidMount(l.Mount) {
		return fmt.Errorf("auth method mount %q must be a path that consists of letters, digits, '_', '.' and '-'", l.Mount)
	}
	if l.Bound == "" {
		return nil
	}
	switch l.Method {
	case AppRole:
		return errors.New("an AppRole cannot be bound to a workload, because anyone with a SecretID can log in")
	case Kubernetes:
		namespace, account, _ := strings.Cut(l.Bound, "/")
		if namespace == "" || account == "" || strings.ContainsAny(l.Bound, "*, ") {
			return fmt.Errorf("%q is not a service account: use NAMESPACE/NAME", l.Bound)
		}
	case Cert:
		_, _, err := clientCertificate(l.Bound)
		return err
	}
	return nil
}

// certificateFields returns the fields of a role for the cert auth method. The text
// argument holds a PEM client certificate and, optionally, the certificate of its CA.
//
// If the CA is included, the role accepts any certificate that the CA issues for the
// client's name, so renewed certificates keep working. If the CA is missing, or if the
// client has no name that Vault can check, the role pins the client certificate.
func certificateFields(text string) map[string]any {
	role := map[string]any{"certificate": "", "allowed_common_names": []string{}, "allowed_dns_sans": []string{}, "allowed_uri_sans": []string{}}
	client, ca, err := clientCertificate(text)
	if err != nil {
		return role
	}
	role["certificate"] = certificatePEM(client)
	if ca == nil {
		return role
	}
	var uris []string
	for _, uri := range client.URIs {
		uris = append(uris, uri.String())
	}
	for field, names := range map[string][]string{
		"allowed_common_names": {client.Subject.CommonName},
		"allowed_dns_sans":     client.DNSNames,
		"allowed_uri_sans":     uris,
	} {
		// Vault treats a name with an asterisk as a glob, which could match other clients.
		i := slices.IndexFunc(names, func(name string) bool { return name != "" && !strings.Contains(name, "*") })
		if i >= 0 {
			role[field] = names[i : i+1]
			role["certificate"] = certificatePEM(ca)
		}
	}
	return role
}

// clientCertificate returns the client certificate in text, along with the certificate of
// its CA if that is present. It is an error for text to contain only a CA certificate,
// because the role would then accept every client certificate that the CA issues.
func clientCertificate(text string) (client, ca *x509.Certificate, _ error) {
	var all []*x509.Certificate
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err == nil { // skip private keys, and CA certificates that Go cannot parse
			all = append(all, certificate)
		}
	}
	if len(all) == 0 {
		return nil, nil, errors.New("the file contains no PEM client certificate")
	}
	i := slices.IndexFunc(all, func(c *x509.Certificate) bool { return !c.IsCA })
	if i < 0 {
		return nil, nil, fmt.Errorf("the certificate of %s is a CA certificate, so any client with a certificate from that CA could log in: provide the client's own certificate, which must have basicConstraints=CA:FALSE",
			all[0].Subject)
	}
	client = all[i]
	for _, other := range all {
		if other != client && client.CheckSignatureFrom(other) == nil {
			return client, other, nil
		}
	}
	return client, nil, nil
}

func certificatePEM(c *x509.Certificate) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
}

// An Identity describes the Vault identity of the issuer or the keeper. There is no
// Identity for auditors, because they use their personal Vault logins.
type Identity struct {
	Name    string // "issuer" or "keeper"
	Policy  string // name of both the policy and the role
	Login   Login  // if Method is still empty after defaults are applied, no role is created
	Setting string // the configuration section that Login comes from

	dir        string // directory to write credentials to; empty to skip writing them
	defaultDir string // directory to suggest if none is requested or configured
	flagPrefix string // prefix of the identity's `signet vault init` flags
}

// Identities returns the issuer and the keeper, in that order.
func (c *Config) Identities() []Identity {
	return []Identity{
		{
			Name: "issuer", Policy: c.Name.Issuer(), Login: c.Issuer, Setting: "vault.auth",
			dir: c.CredentialsDir, defaultDir: "/etc/signet/credentials", flagPrefix: "--",
		},
		{
			Name: "keeper", Policy: c.Name.Keeper(), Login: c.Keeper, Setting: "keeper.vault.auth",
			dir: c.KeeperCredentialsDir, defaultDir: "/etc/signet/keeper", flagPrefix: "--keeper-",
		},
	}
}

// Flag returns the `signet vault init` flag that sets the workload or, for AppRole, the
// credentials directory.
func (id *Identity) Flag() string {
	if workload := id.Login.Workload(); workload != "" {
		return id.flagPrefix + "bound-to " + workload
	}
	return id.flagPrefix + "credentials-dir DIR"
}

// role returns the request body that creates the identity's role. Lifetimes are in seconds.
//
//   - Vault's "default" policy is omitted. It is a template that Vault renders on every
//     request, which halves signing throughput.
//   - The role issues service tokens, because batch tokens cannot be renewed or revoked.
//   - The number of uses is unlimited, because every signature counts as a use.
//   - Tokens last at most a day, which limits the value of a stolen token. Signet renews its
//     token, and logs in again before the token expires.
//   - token_period is 0, because periodic tokens can be renewed forever.
func (id *Identity) role() map[string]any {
	body := map[string]any{
		"token_policies": []string{id.Policy}, "token_no_default_policy": true, "token_type": "service",
		"token_ttl": 3600, "token_max_ttl": 24 * 3600, "token_num_uses": 0, "token_period": 0,
	}
	bound, audience := id.Login.Bound, id.Login.Audience
	switch id.Login.Method {
	case Kubernetes: // https://developer.hashicorp.com/vault/api-docs/auth/kubernetes#create-update-role
		namespace, account, _ := strings.Cut(bound, "/")
		body["bound_service_account_namespaces"] = optionalList(namespace)
		body["bound_service_account_names"] = optionalList(account)
		body["audience"] = audience
	case JWT: // https://developer.hashicorp.com/vault/api-docs/auth/jwt#create-update-role
		body["role_type"] = "jwt"
		body["user_claim"] = "sub"
		body["bound_subject"] = bound
		body["bound_audiences"] = optionalList(audience)
	case Cert: // https://developer.hashicorp.com/vault/api-docs/auth/cert#create-ca-certificate-role
		maps.Copy(body, certificateFields(bound))
	default:
		body["bind_secret_id"] = true
	}
	return body
}

func optionalList(value string) []string {
	if value == "" {
		return []string{}
	}
	return []string{value}
}

// isUnset reports whether a role field is empty. An existing role keeps its current value
// for such a field.
func isUnset(field any) bool {
	names, isList := field.([]string)
	return field == "" || isList && len(names) == 0
}

// A Role describes a Vault auth role as [Run] would create it.
type Role struct {
	Name, Path string
	// Body holds the fields that Run writes. A nil value marks a field that the
	// configuration does not specify, such as the workload. Such a field matches any value
	// when roles are compared.
	Body map[string]any
}

// Roles returns the issuer's and the keeper's roles. `signet audit` compares them with the
// writes in Vault's audit log.
func Roles(cfg Config) []Role {
	cfg.setDefaults()
	var all []Role
	for _, id := range cfg.Identities() {
		role := Role{Name: id.Policy}
		if id.Login.Method != "" { // otherwise there is no role and Path stays empty
			role.Path = id.Login.Role(id.Policy)
			role.Body = id.role()
		}
		for field, value := range role.Body {
			if isUnset(value) {
				role.Body[field] = nil
			}
		}
		all = append(all, role)
	}
	return all
}

// OtherRoles returns the roles that [Run] would create for each auth method other than the
// one that the issuer uses. It assumes that those methods are mounted at their default
// paths.
func OtherRoles(cfg Config) (all []Role) {
	cfg.setDefaults()
	for _, method := range []string{AppRole, Kubernetes, JWT, Cert} {
		if method != cfg.Issuer.Method {
			login := Login{Method: method}
			all = append(all, Roles(Config{Name: cfg.Name, Issuer: login, Keeper: login})...)
		}
	}
	return all
}
