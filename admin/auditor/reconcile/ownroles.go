package reconcile

import (
	"path"
	"slices"
	"strings"

	"signet/admin/auditor/vaultlog"
	"signet/admin/vaultinit"
	"signet/config"
)

// OwnRole is a role by which Signet logs in to Vault.
type OwnRole struct {
	Name   string // in lower case
	Method string // the path of the auth method, such as "approle"; "" = not known
}

// OwnRolesOf returns the roles by which Signet logs in to Vault: those in the configuration, those that `signet vault init`
// makes for it, and given, those that the auditor names.
//
// If the configuration only has a Vault token, another program logs in, such as Vault Agent, by a role that Signet does not
// know. So if the auditor names none, OwnRolesOf returns nil, which means that the roles are unknown.
func OwnRolesOf(cfg *config.Config, made []vaultinit.Role, given []string) (all []OwnRole) {
	readsToken := cfg.Vault.Auth.Method == config.AuthTokenFile || cfg.Vault.Auth.Method == config.AuthToken
	if readsToken && len(given) == 0 {
		return nil
	}
	add := func(name, method string) {
		if readsToken {
			method = "" // the other program's
		}
		if name != "" {
			all = append(all, OwnRole{Name: strings.ToLower(name), Method: method}) // Vault ignores the case of role names
		}
	}
	add(cfg.Vault.Auth.Role, cfg.Vault.Auth.Mount)
	if cfg.Keeper != nil {
		add(cfg.Keeper.Auth.Role, cfg.Keeper.Auth.Mount)
	}
	for _, name := range given {
		add(name, "")
	}
	for _, role := range made {
		if role.Path == "" { // another process may log in by a role of this name
			add(role.Name, "")
			continue
		}
		add(role.Name, methodOf(role))
		add(path.Base(role.Path), methodOf(role))
	}
	return all
}

// methodOf returns the METHOD of auth/METHOD/role/NAME.
func methodOf(role vaultinit.Role) string {
	return strings.TrimPrefix(path.Dir(path.Dir(role.Path)), "auth/")
}

// otherRolesOf returns the [Config.OtherRoles] of a login's auth method; nil if the login is by none of them.
func (c *Config) otherRolesOf(who *vaultlog.Who) []vaultinit.Role {
	roles := slices.DeleteFunc(slices.Clone(c.OtherRoles), func(role vaultinit.Role) bool { return !who.IsOf(methodOf(role)) })
	if !slices.ContainsFunc(roles, func(role vaultinit.Role) bool { return strings.EqualFold(role.Name, who.Role) }) {
		return nil
	}
	return roles
}

// isOwn reports whether a login may be one of Signet's. A role of another auth method may have the name of one of
// Signet's, and so may a user.
func (c *Config) isOwn(who *vaultlog.Who) bool {
	inNamespace := strings.Trim(c.Interest.Namespace, "/") + "/auth/"
	isThisRole := func(own OwnRole) bool {
		isOfMethod := own.Method == "" || who.IsOf(own.Method) || who.IsOf(inNamespace+own.Method)
		return isOfMethod && own.Name == strings.ToLower(who.Role)
	}
	return c.OwnRoles == nil || who.Role != "" && slices.ContainsFunc(c.OwnRoles, isThisRole)
}

func (c *Config) hasOwnName(role string) bool {
	return slices.ContainsFunc(c.OwnRoles, func(own OwnRole) bool { return own.Name == strings.ToLower(role) })
}
