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

// The auth methods for which [Run] can create roles.
const (
	AppRole    = "approle"
	Kubernetes = "kubernetes"
	JWT        = "jwt"
	Cert       = "cert"
)

// Login says how the issuer or the keeper logs in to Vault.
type Login struct {
	// Method is the type of the auth method; "" = AppRole.
	Method string
	// Mount is the path of the auth method; "" = the method's name.
	Mount string
	// RoleName is the role with which the configuration logs in; "" = the role that [Run] creates.
	RoleName string
	// Bound is the workload that may log in with the role. It is a service account of Kubernetes as
	// NAMESPACE/NAME, the subject of a JWT, or a client's certificate in PEM. A new role needs it.
	// "" = an existing role keeps its workload. An AppRole has no workload, but secret ids.
	Bound string
	// BoundInferred says that Bound was taken from the configuration, because the operator named no
	// certificate. An existing role then keeps its own certificate.
	BoundInferred bool
	// Audience is the audience of the workload's token (Kubernetes, JWT); "" = an existing role keeps
	// its audience, and a new one gets none.
	Audience string
	// RoleIDFile and SecretIDFile are the files from which the configuration reads an AppRole's
	// credentials; "" = it names none.
	RoleIDFile, SecretIDFile string
}

func (l *Login) defaults() {
	l.Method = cmp.Or(l.Method, AppRole)
	l.Mount = cmp.Or(strings.Trim(l.Mount, "/"), l.Method)
}

// Kind returns the word for a role of this auth method, for messages.
func (l Login) Kind() string {
	if l.Method == AppRole {
		return "AppRole"
	}
	return "role"
}

// Workload returns the form of a workload, as the help of the flag --bound-to shows it. It returns "" for
// an AppRole, which is bound to no workload.
func (l Login) Workload() string {
	return map[string]string{Kubernetes: "NAMESPACE/SERVICEACCOUNT", JWT: "SUBJECT", Cert: "CERTIFICATE.pem"}[l.Method]
}

// Role returns the path of a role of this auth method.
func (l Login) Role(name string) string {
	if l.Method == Cert {
		return l.Path() + "/certs/" + name
	}
	return l.Path() + "/role/" + name
}

// Path returns the path of the auth method.
func (l Login) Path() string {
	l.defaults()
	return "auth/" + l.Mount
}

func (l *Login) check() error {
	if !transitname.Mount(l.Mount) {
		return fmt.Errorf("mount %q of the auth method is not a path of letters, digits, '_', '.' and '-'", l.Mount)
	}
	if l.Bound == "" {
		return nil
	}
	switch l.Method {
	case AppRole:
		return errors.New("an AppRole is bound to no workload: whoever has a secret id may log in")
	case Kubernetes:
		namespace, account, _ := strings.Cut(l.Bound, "/")
		if namespace == "" || account == "" || strings.ContainsAny(l.Bound, "*, ") {
			return fmt.Errorf("%q is not a service account: write NAMESPACE/NAME", l.Bound)
		}
	case Cert:
		_, _, err := clientCertificate(l.Bound)
		return err
	}
	return nil
}

// text has the client's certificate in PEM, and perhaps that of its authority.
//
// With the authority's certificate, the role accepts every certificate of the authority that has the
// client's name. So the client can also log in after its certificate was renewed. If text has no
// certificate of the authority, or the client has no name that Vault can check, the role accepts only
// the client's certificate itself.
func certificateMembers(text string) map[string]any {
	role := map[string]any{"certificate": "", "allowed_common_names": []string{}, "allowed_dns_sans": []string{}, "allowed_uri_sans": []string{}}
	client, authority, err := clientCertificate(text)
	if err != nil {
		return role
	}
	role["certificate"] = certificatePEM(client)
	if authority == nil {
		return role
	}
	var uris []string
	for _, uri := range client.URIs {
		uris = append(uris, uri.String())
	}
	for member, names := range map[string][]string{
		"allowed_common_names": {client.Subject.CommonName},
		"allowed_dns_sans":     client.DNSNames,
		"allowed_uri_sans":     uris,
	} {
		// Vault takes a name with an asterisk for a pattern, which other clients may match too.
		i := slices.IndexFunc(names, func(name string) bool { return name != "" && !strings.Contains(name, "*") })
		if i >= 0 {
			role[member] = names[i : i+1]
			role["certificate"] = certificatePEM(authority)
		}
	}
	return role
}

// If the text has only certificates of authorities, that is an error, because a role with one of them would
// let in every client that the authority certifies.
func clientCertificate(text string) (client, authority *x509.Certificate, _ error) {
	var all []*x509.Certificate
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err == nil { // otherwise it is a private key, or an authority's that Go cannot read
			all = append(all, certificate)
		}
	}
	if len(all) == 0 {
		return nil, nil, errors.New("the file has no client's certificate in PEM")
	}
	i := slices.IndexFunc(all, func(c *x509.Certificate) bool { return !c.IsCA })
	if i < 0 {
		return nil, nil, fmt.Errorf("the certificate of %s is an authority's, and each client that it certifies could log in: give the client's own, with basicConstraints=CA:FALSE",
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

// Identity is the issuer or the keeper. There is none for auditors, because they are people who have a login
// to Vault already.
type Identity struct {
	Name    string // "issuer" or "keeper"
	Policy  string // the name of the identity's policy, and of its role
	Login   Login  // how the identity logs in; an empty Method = Run creates no role for it
	Setting string // the section of the configuration that says how the identity logs in

	dir        string // the directory for the identity's credentials; "" = they are not written
	usualDir   string // the directory that advice names if neither dir nor the configuration has one
	flagPrefix string // the beginning of the identity's flags of `signet vault init`
}

// Identities returns the issuer and the keeper, in that order.
func (c *Config) Identities() []Identity {
	return []Identity{
		{
			Name: "issuer", Policy: c.Name.Issuer(), Login: c.Issuer, Setting: "vault.auth",
			dir: c.CredentialsDir, usualDir: "/etc/signet/credentials", flagPrefix: "--",
		},
		{
			Name: "keeper", Policy: c.Name.Keeper(), Login: c.Keeper, Setting: "keeper.vault.auth",
			dir: c.KeeperCredentialsDir, usualDir: "/etc/signet/keeper", flagPrefix: "--keeper-",
		},
	}
}

// Flag returns the flag of `signet vault init` that names the workload or, for an AppRole, the
// directory for the credentials.
func (id *Identity) Flag() string {
	if workload := id.Login.Workload(); workload != "" {
		return id.flagPrefix + "bound-to " + workload
	}
	return id.flagPrefix + "credentials-dir DIR"
}

// Lifetimes are in seconds.
//
//   - The tokens do not get the policy "default". It is a template that Vault renders for every request, which
//     halves the rate of signatures.
//   - They are service tokens, because a batch token can be neither renewed nor revoked.
//   - The number of their uses is not limited, because every signature is a use.
//   - They expire after a day at most, so that a stolen token is of limited use. Signet renews its token, and
//     logs in again before the day is over. token_period is 0, because a periodic token can be renewed for ever.
func (id *Identity) role() map[string]any {
	body := map[string]any{
		"token_policies": []string{id.Policy}, "token_no_default_policy": true, "token_type": "service",
		"token_ttl": 3600, "token_max_ttl": 24 * 3600, "token_num_uses": 0, "token_period": 0,
	}
	bound, audience := id.Login.Bound, id.Login.Audience
	switch id.Login.Method {
	case Kubernetes: // https://developer.hashicorp.com/vault/api-docs/auth/kubernetes#create-update-role
		namespace, account, _ := strings.Cut(bound, "/")
		body["bound_service_account_namespaces"] = list(namespace)
		body["bound_service_account_names"] = list(account)
		body["audience"] = audience
	case JWT: // https://developer.hashicorp.com/vault/api-docs/auth/jwt#create-update-role
		body["role_type"] = "jwt"
		body["user_claim"] = "sub"
		body["bound_subject"] = bound
		body["bound_audiences"] = list(audience)
	case Cert: // https://developer.hashicorp.com/vault/api-docs/auth/cert#create-ca-certificate-role
		maps.Copy(body, certificateMembers(bound))
	default:
		body["bind_secret_id"] = true
	}
	return body
}

func list(value string) []string {
	if value == "" {
		return []string{}
	}
	return []string{value}
}

// An existing role keeps its value of an unset member.
func unset(member any) bool {
	names, isList := member.([]string)
	return member == "" || isList && len(names) == 0
}

// Role is a role as [Run] creates it.
type Role struct {
	Name, Path string
	// Body has the members that Run writes. The value nil stands for any value. Members such as the
	// workload have it if the configuration does not name them.
	Body map[string]any
}

// Roles returns the roles of issuer and keeper. `signet audit` compares them with the writes in
// Vault's audit log.
func Roles(cfg Config) []Role {
	cfg.defaults()
	var all []Role
	for _, id := range cfg.Identities() {
		role := Role{Name: id.Policy}
		if id.Login.Method != "" { // otherwise the identity has no role, and Path stays empty
			role.Path = id.Login.Role(id.Policy)
			role.Body = id.role()
		}
		for member, value := range role.Body {
			if unset(value) {
				role.Body[member] = nil
			}
		}
		all = append(all, role)
	}
	return all
}

// OtherRoles returns the roles that [Run] creates for the other auth methods than the issuer's, at their default paths.
func OtherRoles(cfg Config) (all []Role) {
	cfg.defaults()
	for _, method := range []string{AppRole, Kubernetes, JWT, Cert} {
		if method != cfg.Issuer.Method {
			login := Login{Method: method}
			all = append(all, Roles(Config{Name: cfg.Name, Issuer: login, Keeper: login})...)
		}
	}
	return all
}
