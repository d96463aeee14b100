package reconcile

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"signet/auditor/vaultlog"
	"signet/config"
	"signet/vaultkeys/vaultspec"
)

// An OwnRole is a Vault role that Signet authenticates with.
type OwnRole struct {
	Name   string // lowercase; the role's ID if the auth method logs no name
	Method string // auth method path, such as "approle"; empty if unknown
}

// OwnRolesOf returns Signet's roles: the roles in cfg, the roles that `signet vault init`
// creates, and any extra roles that the auditor specifies.
//
// If cfg specifies only a Vault token, then another program, such as Vault Agent,
// authenticates on Signet's behalf with an unknown role. In that case OwnRolesOf returns
// nil unless extra roles are given.
func OwnRolesOf(cfg *config.Config, initRoles []vaultspec.Role, extraRoles []string) (all []OwnRole) {
	readsToken := cfg.Vault.Auth.UsesSuppliedToken()
	if readsToken && cmp.Or(extraRoles...) == "" { // an empty shell variable names no role
		return nil
	}

	add := func(name, method string) {
		if readsToken {
			method = "" // the other program chooses the auth method
		}
		if name != "" {
			all = append(all, OwnRole{Name: strings.ToLower(name), Method: method}) // role names are case-insensitive
		}
	}

	add(cfg.Vault.Auth.Role, cfg.Vault.Auth.Mount)
	if cfg.Keeper != nil {
		add(cfg.Keeper.Auth.Role, cfg.Keeper.Auth.Mount)
	}
	for _, name := range extraRoles {
		add(name, "")
	}

	for _, role := range initRoles {
		// `signet vault init` does not create a role that has no path, but another program
		// may use that role.
		if role.Path == "" {
			add(role.Name, "")
			continue
		}
		add(role.Name, methodOf(role))
		add(path.Base(role.Path), methodOf(role))
	}
	return all
}

// methodOf returns the METHOD part of a role's path, auth/METHOD/role/NAME.
func methodOf(role vaultspec.Role) string {
	return strings.TrimPrefix(path.Dir(path.Dir(role.Path)), "auth/")
}

// otherRolesOf returns the [Config.OtherRoles] for the principal's auth method, or nil if
// the principal's role is not among them.
func (c *Config) otherRolesOf(principal *vaultlog.Principal) []vaultspec.Role {
	roles := slices.DeleteFunc(slices.Clone(c.OtherRoles), func(role vaultspec.Role) bool { return !principal.MatchesAuthMethod(methodOf(role)) })
	if !slices.ContainsFunc(roles, func(role vaultspec.Role) bool { return strings.EqualFold(role.Name, principal.Role) }) {
		return nil
	}
	return roles
}

// isOwn reports whether the principal may be one of Signet's identities. It checks the auth
// method as well as the role name, because a user or role in another auth method can have
// the same name as Signet's role.
func (c *Config) isOwn(principal *vaultlog.Principal) bool {
	namespacePrefix := strings.Trim(c.Filter.Namespace, "/") + "/auth/"
	matchesRole := func(own OwnRole) bool {
		matchesMethod := own.Method == "" || principal.MatchesAuthMethod(own.Method) || principal.MatchesAuthMethod(namespacePrefix+own.Method)
		return matchesMethod && own.Name == strings.ToLower(principal.RoleOrID())
	}
	return c.OwnRoles == nil || (principal.RoleOrID() != "" && slices.ContainsFunc(c.OwnRoles, matchesRole))
}

func (c *Config) hasOwnName(role string) bool {
	return slices.ContainsFunc(c.OwnRoles, func(own OwnRole) bool { return own.Name == strings.ToLower(role) })
}
