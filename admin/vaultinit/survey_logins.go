package vaultinit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// loginSteps returns the steps for the logins of issuer and keeper: first the auth methods, then
// the roles. If both use the same auth method, it has one step.
func (s *survey) loginSteps(ctx context.Context) ([]step, error) {
	var methods, roles []step
	planned := map[string]bool{} // the paths of the auth methods in methods
	for _, id := range s.cfg.Identities() {
		if id.Login.Method == "" {
			continue // the keeper gets no role
		}
		if !planned[id.Login.Mount] {
			planned[id.Login.Mount] = true
			method, err := s.authMethod(ctx, id.Login)
			if err != nil {
				return nil, err
			}
			methods = append(methods, method)
		}
		role, err := s.role(ctx, id)
		if err != nil {
			return nil, err
		}
		roles = append(roles, role)
	}
	return append(methods, roles...), nil
}

// exampleSettings has the auth methods that must be configured before Vault can check a workload's token.
// The value is an example of the setting, for the commands in error messages.
var exampleSettings = map[string]string{
	Kubernetes: "kubernetes_host=https://KUBERNETES:6443", // https://developer.hashicorp.com/vault/docs/auth/kubernetes#configuration
	JWT:        "jwks_url=https://ISSUER/jwks",            // https://developer.hashicorp.com/vault/docs/auth/jwt#configuration
}

// authMethod returns the step that enables an auth method. Only AppRole can be enabled by Run, because it
// needs no settings. For the other methods an operator has to decide which identities Vault trusts. So
// authMethod adds a problem if such a method is not enabled or not configured.
func (s *survey) authMethod(ctx context.Context, l Login) (step, error) {
	out := step{kind: "auth method", name: l.Mount + "/"}
	isEnabled, err := s.isMounted(ctx, "sys/auth", l.Mount, l.Method, "vault.auth.mount")
	switch {
	case err != nil:
		return out, err
	case !isEnabled && l.Method == AppRole:
		out.apply = func(ctx context.Context) error { return s.enableAppRole(ctx, l) }
	case !isEnabled:
		s.refuse("the auth method %s is not enabled at %s/: %s, then run this again", l.Method, l.Mount, l.enableCommands())
	case exampleSettings[l.Method] != "": // the method needs settings
		isConfigured, err := s.find(ctx, l.Path()+"/config", nil)
		if err != nil {
			return out, err
		}
		if !isConfigured {
			s.refuse("the auth method %s/ is not configured, so Vault would let nobody in: %s, then run this again", l.Mount, l.configureCommand())
		}
	}
	return out, nil
}

// enableCommands returns the commands that enable and configure an auth method other than
// AppRole.
func (l Login) enableCommands() string {
	commands := fmt.Sprintf("`vault auth enable -path=%s %s`", l.Mount, l.Method)
	if exampleSettings[l.Method] != "" {
		commands += ", " + l.configureCommand()
	}
	return commands
}

func (l Login) configureCommand() string {
	return fmt.Sprintf("`vault write %s/config %s`", l.Path(), exampleSettings[l.Method])
}

// enableAppRole enables an AppRole auth method, and switches off its user lockout. With the lockout on, Vault
// refuses a role id for some time after several failed logins, and so locks out all hosts that share the
// role id. The lockout is not needed, because nobody can guess a secret id.
//
// The operator's policy of earlier releases does not allow the second request. Then the lockout stays on, and
// [Login.LockoutAdvice] returns advice on how to switch it off.
func (s *survey) enableAppRole(ctx context.Context, l Login) error {
	if err := s.write(ctx, "sys/"+l.Path(), map[string]string{"type": AppRole, "description": "Signet"}); err != nil {
		return err
	}
	// The request that enables the method cannot switch the lockout off, because Vault ignores the setting there.
	err := s.write(ctx, "sys/"+l.Path()+"/tune", map[string]any{"user_lockout_config": map[string]bool{"lockout_disable": true}})
	if errors.Is(err, vaultapi.ErrPermissionDenied) {
		return nil
	}
	return err
}

// LockoutAdvice returns advice on how to switch off the user lockout of an AppRole auth method. It returns ""
// if the lockout is off, or if the token may not read the setting.
func (l Login) LockoutAdvice(ctx context.Context, conn transit.ReadWriter) string {
	l.defaults()
	if l.Method != AppRole {
		return ""
	}
	var mounts map[string]mount
	if _, err := conn.Read(ctx, "sys/auth", &mounts); err != nil {
		return ""
	}
	method, exists := mounts[l.Mount+"/"]
	if !exists || method.Config.Lockout.Disabled {
		return ""
	}
	return fmt.Sprintf("after refused logins of one host Vault locks out all that share its AppRole; `vault auth tune -user-lockout-disable=true %s/` switches that off",
		l.Mount)
}

// role returns the step that creates the role of the issuer or keeper. If the role exists, the step changes
// it where it allows more than docs/vault.md promises.
func (s *survey) role(ctx context.Context, id Identity) (step, error) {
	out := step{kind: id.Login.Kind(), name: id.Login.Role(id.Policy)}
	if asked := id.Login.RoleName; asked != "" && asked != id.Policy {
		s.refuse("the configuration logs in with the role %s, and the policy %s belongs to a role of that name: write `role: %s` there",
			asked, id.Policy, id.Policy)
	}
	stored := map[string]any{}
	exists, err := s.find(ctx, out.name, &stored)
	if err != nil {
		return out, err
	}
	if exists && id.Login.BoundInferred {
		id.Login.Bound = "" // the existing role keeps its certificate
	}
	role := id.role()
	mustNameWorkload := id.Login.Workload() != "" && id.Login.Bound == ""
	switch {
	case exists:
		if !adaptRole(role, stored) {
			return out, nil
		}
		out.differs = true
		out.note = "policies, token type, limits or workload were others"
	case mustNameWorkload:
		s.refuse("%s is not there yet, and must say who may log in: %s", out.name, id.Flag())
	}
	out.apply = func(ctx context.Context) error { return s.write(ctx, out.name, role) }
	return out, nil
}

// adaptRole copies into role the values of the stored role that an operator may choose: shorter lifetimes
// of tokens, and every member that is empty in role, such as the workload. It returns true if the two
// still differ, so that role must be written.
func adaptRole(role, stored map[string]any) (differs bool) {
	maxTTL := seconds(role["token_max_ttl"])
	if storedMaxTTL := seconds(stored["token_max_ttl"]); storedMaxTTL != 0 {
		maxTTL = min(maxTTL, storedMaxTTL)
	}
	ttl := cmp.Or(seconds(stored["token_ttl"]), seconds(role["token_ttl"]))
	role["token_max_ttl"] = maxTTL
	role["token_ttl"] = min(ttl, maxTTL) // Vault refuses a role whose token_ttl exceeds its token_max_ttl

	for member, value := range role {
		if unset(value) {
			if stored[member] != nil {
				role[member] = stored[member]
			}
			continue
		}
		// The values are compared as text, because those from Vault's JSON have other Go types.
		if fmt.Sprint(value) != fmt.Sprint(stored[member]) {
			differs = true
		}
	}
	return differs
}

// seconds returns a lifetime in a role, which is a number of some type; 0 = not set, as in Vault.
func seconds(member any) int64 {
	n, _ := strconv.ParseInt(fmt.Sprint(member), 10, 64)
	return n
}
