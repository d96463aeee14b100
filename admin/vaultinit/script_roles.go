package vaultinit

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"signet/vaultkeys/vaultspec"
)

// keepsWorkload defines a shell function that stops if a role exists, but lacks one of the
// FIELD=VALUE lines on stdin. Without a token, a second deployment looks like a deliberate change.
const keepsWorkload = `keeps_workload() {
  found read "$1" || return 0
  while read -r want; do
    field=${want%%=*}
    got=$(get read -field="$field" "$1" 2> /dev/null | tr -d '\r\n')
    [ "$field=$got" != "$want" ] || continue
    [ "$REBIND" = true ] || refuse "$1 has another $field." \
      "A separate deployment needs another name. To lock out the" \
      "present workload instead, run: REBIND=true sh FILE"
    rebind="$rebind $1 "
  done
}`

// keepsCA defines the shell's version of the check for a lost CA in [planner.checkKeptNames]. The
// shell cannot verify a signature, but Signet gives a role allowed names only together with a CA.
const keepsCA = `keeps_ca() {
  case $rebind in *" $1 "*) ;; *) return; esac
  for field in common_names dns_sans uri_sans; do
    got=$(get read -field="allowed_$field" "$1" 2> /dev/null)
    case $got in "["?*"]")
      refuse "$1 would accept only one certificate," \
        "which locks out other hosts and renewed certificates. Ask" \
        "for a script from a PEM file that includes the CA."
    esac
  done
}`

// repairsRole defines the shell's version of [mergeRole]. Its arguments are a role's path, its two
// default lifetimes, and its other fixed fields. It fails if the whole role must be written, with the
// lifetimes that it leaves in $ttl and $max_ttl, and with [vaultspec.ClaimsType] if it sets $glob. It
// does not write a correct role, because the audit reports writes that it cannot verify.
const repairsRole = `# Corrects a role if it exists, and keeps shorter lifetimes.
repairs_role() {
  role=$1 ttl=$2 max_ttl=$3 glob=; shift 3
  found read "$role" || return 1
  case $* in *role_type=jwt*)
    found read -field=bound_claims_type "$role" || return 1
    [ "$out" != glob ] || glob=true
  esac
  found read -field=token_max_ttl "$role" || return 1
  [ "$out" -eq 0 ] || [ "$out" -gt "$max_ttl" ] || max_ttl=$out
  found read -field=token_ttl "$role" || return 1
  [ "$out" -eq 0 ] || ttl=$out
  [ "$ttl" -le "$max_ttl" ] || ttl=$max_ttl
  case $rebind in *" $role "*) return 1; esac
  set -- "$@" token_max_ttl="$max_ttl" token_ttl="$ttl"
  for want; do
    got=$(get read -field="${want%%=*}" "$role" | tr -d '[]')
    [ "$got" != "${want#*=}" ] || continue
    vault write "$role" "$@" ${glob:+bound_claims_type=glob} || exit 1
    return
  done
}`

// fixedFields returns the fields of a role that do not depend on its workload.
func fixedFields(method, policy string) map[string]any {
	id := vaultspec.Identity{Policy: policy, Login: vaultspec.Login{Method: method}}
	fields := id.RoleBody()
	maps.DeleteFunc(fields, func(_ string, value any) bool { return vaultspec.IsUnset(value) })
	return fields
}

// bindingGuards prints the checks that existing roles are bound to the requested workloads.
func (r *report) bindingGuards(c *Config) {
	var checks []string
	for _, id := range c.Identities() {
		if id.Login.BoundInferred {
			id.Login.Bound = "" // an existing role keeps its certificate
		}
		body, fixed := id.RoleBody(), fixedFields(id.Login.Method, id.Policy)
		var lines []string
		for _, field := range slices.Sorted(maps.Keys(body)) {
			if fixed[field] == nil && !vaultspec.IsUnset(body[field]) {
				lines = append(lines, strings.NewReplacer("\r", "", "\n", "").Replace(fmt.Sprintf("%s=%v", field, body[field])))
			}
		}
		if len(lines) > 0 {
			checks = append(checks, hereDocument("keeps_workload "+id.Login.Role(id.Policy), strings.Join(lines, "\n"), ""))
		}
		if client := id.Login.Certificate(); client != nil && !hasIssuerOf(client, body) {
			checks = append(checks, keepsCA, wrapScript("keeps_ca "+id.Login.Role(id.Policy)))
		}
	}

	if len(checks) > 0 {
		r.script("\n# Binding a role to another workload locks out the present one.")
		r.line("%s\n%s", keepsWorkload, strings.Join(checks, "\n"))
	}
}

// roleCommand returns the command that repairs id's role, or else creates it.
func roleCommand(id vaultspec.Identity) (string, error) {
	path, body := id.Login.Role(id.Policy), id.RoleBody()
	repair := []string{fmt.Sprintf("repairs_role %s %v %v", path, body["token_ttl"], body["token_max_ttl"])}
	delete(body, "token_ttl")
	delete(body, "token_max_ttl")

	fixed := fixedFields(id.Login.Method, id.Policy)
	for _, field := range slices.Sorted(maps.Keys(body)) {
		if fixed[field] != nil {
			repair = append(repair, field+"="+strings.Trim(fmt.Sprint(fixed[field]), "[]"))
		}
	}

	kept := ` token_max_ttl="$max_ttl" token_ttl="$ttl"`
	if id.Login.Method == vaultspec.JWT {
		kept += " ${glob:+bound_claims_type=glob}"
	}
	create, err := writeCommand(path, body, kept, orExit)
	return wrapScript(strings.Join(repair, " ")+" ||") + "\n" + create, err
}

// appRoles returns the identities that log in with AppRole.
func (c *Config) appRoles() []vaultspec.Identity {
	return slices.DeleteFunc(c.Identities(), func(id vaultspec.Identity) bool { return id.Login.Method != vaultspec.AppRole })
}

// newCredentialsFunction defines a shell function that prints the commands for further SecretIDs.
func (r *report) newCredentialsFunction(c *Config) {
	if len(c.appRoles()) == 0 {
		r.line("\nnew_credentials() { :; }")
		return
	}
	lines := []string{"Only if the team that runs this very deployment asks for new\ncredentials, as when a wrapping token has expired, run:"}
	for _, id := range c.appRoles() {
		role := id.Login.Role(id.Policy)
		lines = append(lines, "vault read "+namespaceFlag(c.Namespace)+role+"/role-id", SecretIDRequest(c.Namespace, role, c.owner()))
	}
	r.line("\nnew_credentials() {\n%s\n}", hereDocument("cat", strings.Join(lines, "\n  "), ""))
}

// credentialCommands prints the commands that fetch each AppRole's RoleID and first SecretID, which
// is response-wrapped. `signet vault secret-id unwrap` later saves it to a file. Once the deployment
// has run, a role without SecretIDs may have lost them on purpose.
func (r *report) credentialCommands(c *Config) {
	if len(c.appRoles()) == 0 {
		return
	}

	r.line("\nskipped=false")
	for _, id := range c.appRoles() {
		unwrap := "signet vault secret-id unwrap"
		if id.Name == "keeper" {
			unwrap += " --keeper"
		}
		roleIDFile, secretIDFile := c.credentialPaths(id)
		role := id.Login.Role(id.Policy)
		r.script(fmt.Sprintf("\n# These commands print the first credentials of the %s role. Send them to the team that runs Signet. The role_id belongs in %q. "+
			"The wrapping_token is valid for three days, and can be used only once and only with the cluster that created it. To unwrap it and write the SecretID to %q, run `%s`.",
			id.Name, roleIDFile, secretIDFile, unwrap))
		r.line("if $new_%[1]s && ! $has_run; then\n"+`echo; echo "Credentials of the %[1]s role:"`, id.Name)
		r.script("vault read " + role + "/role-id" + orExit + "\n" + SecretIDRequest("", role, c.owner()) + orExit)
		r.line("else\n"+`echo "Created no SecretID for the %s role."; skipped=true`+"\nfi", id.Name)
	}
	r.line("if $skipped; then new_credentials; fi")
}
