package vaultinit

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultspec"
)

// authSteps returns one step for each distinct auth method, followed by the role steps.
func (p *planner) authSteps(ctx context.Context) ([]step, error) {
	var methods, roles []step
	planned := map[string]bool{} // keyed by the auth method's mount path
	for _, id := range p.cfg.Identities() {
		if id.Login.Method == "" {
			continue // a keeper without an auth method needs no role
		}

		if !planned[id.Login.Mount] {
			planned[id.Login.Mount] = true
			method, err := p.authMethodStep(ctx, id)
			if err != nil {
				return nil, err
			}
			methods = append(methods, method)
		}

		role, err := p.roleStep(ctx, id)
		if err != nil {
			return nil, err
		}
		roles = append(roles, role)
	}
	return append(methods, roles...), nil
}

// exampleSettings lists the auth methods that must be configured before they can verify a
// token. Each method maps to an example setting for use in error messages.
var exampleSettings = map[string]string{
	vaultspec.Kubernetes: "kubernetes_host=https://KUBERNETES:6443", // https://developer.hashicorp.com/vault/docs/auth/kubernetes#configuration
	vaultspec.JWT:        "jwks_url=https://ISSUER/jwks",            // https://developer.hashicorp.com/vault/docs/auth/jwt#configuration
}

// authMethodStep returns the step that enables an auth method. [Run] enables only AppRole,
// which needs no settings. For the other methods, an operator must decide which identities
// Vault trusts, so a method that is missing or unconfigured is reported as a problem.
func (p *planner) authMethodStep(ctx context.Context, id vaultspec.Identity) (step, error) {
	l := id.Login
	out := step{kind: "auth method", name: l.Mount + "/"}
	enabled, err := p.isMounted(ctx, "sys/auth", l.Mount, l.Method, id.Setting+".mount")
	switch {
	case err != nil:
		return out, err
	case !enabled && l.Method == vaultspec.AppRole:
		out.apply = func(ctx context.Context) error { return p.enableAppRole(ctx, l) }
	case !enabled:
		p.addProblem("the auth method %s is not enabled at %s/: run %s, then rerun this command", l.Method, l.Mount, enableCommands(l))
	case exampleSettings[l.Method] != "":
		configured, err := p.find(ctx, l.Path()+"/config", nil)
		if err != nil {
			return out, err
		}
		if !configured {
			p.addProblem("the auth method %s/ is not configured, so every login would fail: run %s, then rerun this command", l.Mount, configureCommand(l))
		}
	}
	return out, nil
}

// enableCommands returns the commands that enable and configure a non-AppRole auth method.
func enableCommands(l vaultspec.Login) string {
	commands := fmt.Sprintf("`vault auth enable -path=%s %s`", l.Mount, l.Method)
	if exampleSettings[l.Method] != "" {
		commands += ", " + configureCommand(l)
	}
	return commands
}

func configureCommand(l vaultspec.Login) string {
	return fmt.Sprintf("`vault write %s/config %s`", l.Path(), exampleSettings[l.Method])
}

// enableAppRole enables an AppRole auth method and disables its user lockout. With the
// lockout, a few failed logins would block every host that shares the RoleID. The lockout
// is also unnecessary, because SecretIDs cannot be guessed.
func (p *planner) enableAppRole(ctx context.Context, l vaultspec.Login) error {
	if err := p.write(ctx, "sys/"+l.Path(), map[string]string{"type": vaultspec.AppRole, "description": "Signet"}); err != nil {
		return err
	}
	// A second request is needed because Vault ignores the lockout setting in the request
	// that enables the method.
	return p.write(ctx, "sys/"+l.Path()+"/tune", map[string]any{"user_lockout_config": map[string]bool{"lockout_disable": true}})
}

// LockoutAdvice returns a message that explains how to disable the user lockout of an
// AppRole auth method. It returns "" if the lockout is already disabled or the setting
// cannot be read.
func LockoutAdvice(ctx context.Context, conn transit.ReadWriter, l vaultspec.Login) string {
	l.SetDefaults()
	if l.Method != vaultspec.AppRole {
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
	return fmt.Sprintf("failed logins from one host cause Vault to lock out every host that uses the same AppRole; "+
		"disable the lockout with `vault auth tune -user-lockout-disable=true %s/`, which applies to every role of that mount",
		l.Mount)
}

// roleStep returns the step that creates the role for id. If the role exists but is more
// permissive than docs/deploy/vault.md specifies, the step tightens it.
func (p *planner) roleStep(ctx context.Context, id vaultspec.Identity) (step, error) {
	out := step{kind: id.Login.Kind(), name: id.Login.Role(id.Policy)}
	if configured := id.Login.RoleName; configured != "" && configured != id.Policy {
		p.addProblem("the configuration uses the role %s, but Signet attaches its policy to the role %s: set `role: %s`",
			configured, id.Policy, id.Policy)
	}

	stored := map[string]any{}
	exists, err := p.find(ctx, out.name, &stored)
	if err != nil {
		return out, err
	}

	if exists && id.Login.BoundInferred {
		id.Login.Bound = "" // the existing role keeps its certificate
	}
	role := id.RoleBody()
	needsWorkload := id.Login.Workload() != "" && id.Login.Bound == ""
	switch {
	case exists:
		p.checkKeptNames(out.name, id.Login, role, stored)
		if !mergeRole(role, stored) {
			return out, nil
		}
		out.differs = true
		out.note = "the stored role had different policies, token type, limits or workload binding"
	case needsWorkload:
		p.addProblem("%s does not exist yet and must be bound to a workload: pass %s", out.name, id.Flag())
	}

	out.apply = func(ctx context.Context) error { return p.write(ctx, out.name, role) }
	return out, nil
}

// mergeRole copies the operator's customizations from the stored role into the desired
// role, and reports whether the two still differ. It copies token_ttl, a shorter
// token_max_ttl, [vaultspec.ClaimsType], and any field that the desired role leaves unset,
// such as the workload binding.
func mergeRole(role, stored map[string]any) (differs bool) {
	maxTTL := toSeconds(role["token_max_ttl"])
	if storedMaxTTL := toSeconds(stored["token_max_ttl"]); storedMaxTTL != 0 {
		maxTTL = min(maxTTL, storedMaxTTL)
	}
	ttl := cmp.Or(toSeconds(stored["token_ttl"]), toSeconds(role["token_ttl"]))
	role["token_max_ttl"] = maxTTL
	role["token_ttl"] = min(ttl, maxTTL) // Vault rejects token_ttl > token_max_ttl
	if stored[vaultspec.ClaimsType] == "glob" {
		role[vaultspec.ClaimsType] = "glob"
	}

	for field, value := range role {
		if vaultspec.IsUnset(value) {
			if stored[field] != nil {
				role[field] = stored[field]
			}
			continue
		}
		// Compare as text, because values decoded from JSON have different Go types.
		if fmt.Sprint(value) != fmt.Sprint(stored[field]) {
			differs = true
		}
	}
	return differs
}

// toSeconds converts a lifetime field of any numeric type to an int64 number of seconds. As
// in Vault, zero means unset.
func toSeconds(field any) int64 {
	n, _ := strconv.ParseInt(fmt.Sprint(field), 10, 64)
	return n
}
