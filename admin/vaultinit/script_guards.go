package vaultinit

import (
	"fmt"
	"strings"

	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultspec"
)

// lookups defines the shell functions that read Vault. The CLI exits with 2 both for a missing path
// and for a denial, so found tells them apart by the message. It repeats the command to get that
// message, because a successful command can print warnings on stderr.
const lookups = `get() ( unset VAULT_FORMAT BAO_FORMAT; vault "$@" )

# Sets $out, or fails if the path is missing. Any other error stops.
found() {
  out=$(get "$@" 2> /dev/null) && return
  out=$(get "$@" 2>&1)
  case $out in *"No value found"* | *"No policy named"*) return 1; esac
  printf '%s\n' "Cannot run: vault $*" "$out" >&2
  exit 1
}

has_secret_ids() { found read "$1" && found list "$1/secret-id"; }`

// refuse defines a shell function that stops the script before its first write. It removes the
// policy files, which the format's argument lists, because Terraform would apply them.
const refuse = `refuse() {
  printf '%%s\n' "Nothing was changed." "$@" >&2
%s
  exit 1
}`

// hasOwnSecretID defines a shell function that succeeds if a role has a SecretID with the given
// metadata, which shows that this script has run before.
const hasOwnSecretID = `has_own_secret_id() {
  has_secret_ids "$1" || return 1
  for accessor in $(printf '%s\n' "$out" | sed 1,2d); do
    found write -field=metadata "$1/secret-id-accessor/lookup" \
      secret_id_accessor="$accessor" &&
      [ "$out" = "map[${2:+$2 }$3]" ] && return
  done
  return 1
}`

// keepsRules defines the shell's version of [planner.lostPaths] and [planner.checkLogMove]. It
// considers only the paths that start with its second argument.
const keepsRules = `keeps_rules() {
  found policy read "$1" || return 0
  for rule in $(printf '%s\n' "$out" | grep -o '^path "[^"]*"' |
      cut -c6- | grep -E '^[^*+]*$|/data/' | grep -F "\"$2"); do
    grep -Fq "path $rule" "$1.hcl" ||
      refuse "The policy $1 would lose $rule." \
        "A separate deployment needs another name. If no replica" \
        "uses that path, ask for a script from:" \
        "  signet vault init --dry-run --narrow-policies"
  done
}`

// ownsKey defines the shell's version of [planner.otherOwner].
const ownsKey = `owns_key() {
  case $issuer_policy in *"path \"$1\""*) return; esac
  get read "$1" > /dev/null 2>&1 || return 0
  found read -field=policies sys/policy || return 0
  for other in $(echo "$out" | tr -d '[]'); do
    case $other in *-issuer) ;; *) continue; esac
    found policy read "$other" || continue
    case $out in *"Written by "?"signet vault init"*"path \"$1\""*)
      refuse "$1 belongs to the deployment of $other." \
        "Deployments cannot share keys, so choose another key name."
    esac
  done
}`

// guards prints the checks that stop the script before it takes anything from another deployment.
// They follow the policy files, and set these variables for the later commands:
//
//	issuer_policy              the issuer's stored policy, if any
//	new_issuer, new_keeper     whether the AppRole gets its first SecretID
//	rebind                     the roles to bind to another workload
func (r *report) guards(c *Config, policyFiles []string) {
	r.line("\n%s\n\n"+refuse, lookups, wrapScript("rm -f "+strings.Join(policyFiles, " ")))
	r.newCredentialsFunction(c)

	if strings.Trim(c.Namespace, "/") != "" {
		r.line(`
[ "$(get read -field=enterprise sys/health 2> /dev/null)" != false ] ||
  refuse "Vault Community has no namespaces, and would ignore this" \
    "one. Ask for a script for a configuration without it."`)
	}

	// A replica writes the log's head before it becomes ready. See also [Config.predatesLog].
	r.script("\n# Find out whether a deployment with this name has run, or has credentials.")
	r.script("issuer_policy= has_run=false rebind=\n" +
		"if found policy read " + c.Name.Issuer() + "; then\nissuer_policy=$out\n" +
		"case $issuer_policy in\n" + `*\"` + c.LogMount() + "/*) ;;\n*) has_run=true ;;\nesac\n" +
		"if found read " + c.logHead() + "; then\nhas_run=true\nfi\nfi\nin_use=$has_run")

	// A later ticket leaves any existing role's SecretIDs alone, because its own first run erases
	// the sign that a deployment of 0.21.0 has run.
	isUsed := "found read"
	if c.Fresh {
		isUsed = "has_secret_ids"
	}
	for _, id := range c.appRoles() {
		r.script(fmt.Sprintf("new_%[1]s=true\nif %[2]s %[3]s; then\nnew_%[1]s=false in_use=true\nfi", id.Name, isUsed, id.Login.Role(id.Policy)))
	}
	if c.Fresh {
		r.nameGuard(c)
	}

	r.script("\n# Deployments must not share a key.")
	r.line("%s", ownsKey)
	for _, key := range c.Keys() {
		r.script("owns_key " + transit.Paths{Mount: c.Mount}.Key(key.Name))
	}

	if !c.NewKeys {
		r.moveGuard(c)
	}
	if !c.NarrowPolicies {
		prefix := `""`
		if c.NewKeys {
			prefix = c.Mount + "/"
		}
		r.script("\n# Running replicas may need each path of their policies.")
		r.line("%s", keepsRules)
		r.script("keeps_rules " + c.Name.Issuer() + " " + prefix + "\nkeeps_rules " + c.Name.Keeper() + " " + prefix)
	}
	r.bindingGuards(c)
}

// moveGuard prints a check that a deployment which has run still has one of its keys at the
// configured mount. After an export, every key may have a new name, which the stored policy lacks.
func (r *report) moveGuard(c *Config) {
	r.script("\n# New keys in place of moved ones would log out all users.")
	r.script(`case $issuer_policy in` + "\n" + `*/keys/` + c.MACKey + `\"*) ;;` + "\n*) false ;;\nesac &&\n$has_run && {")
	for _, key := range c.Keys() {
		r.script("found read " + transit.Paths{Mount: c.Mount}.Key(key.Name) + " ||")
	}
	r.line(`refuse "This deployment has run, but all of its keys are missing." \
  "If their engine has moved, correct vault.transit_mount. Only if" \
  "they are lost, ask for a script from:" \
  "  signet vault init --dry-run --new-keys"
}`)
}

// nameGuard prints the shell's version of [planner.checkSharing].
func (r *report) nameGuard(c *Config) {
	r.script("\n# This is a new deployment, so only this script may have used its name.")
	r.script(`[ "$issuer_policy" = "$(cat ` + c.Name.Issuer() + `.hcl)" ] ||` + "\n" + `[ -z "$issuer_policy" ] || in_use=true`)

	// Without the issuer URL, the metadata could be another deployment's.
	host, issuer := secretIDMetadata(c.owner())
	if issuer != "" && c.Issuer.Method == vaultspec.AppRole {
		asPrinted := func(pair string) string { return strings.ToLower(strings.Replace(pair, "=", ":", 1)) }
		r.line("%s", hasOwnSecretID)
		r.script(fmt.Sprintf("if has_own_secret_id %s %q %s; then\nin_use=false\nfi", c.Issuer.Role(c.Name.Issuer()), asPrinted(host), asPrinted(issuer)))
	}

	r.script("if $in_use; then\nname=" + string(c.Name))
	r.line(`refuse "A deployment named $name already exists. A separate one" \
  "needs a script from: signet init --ticket --name NAME --dir DIR" \
  "$(new_credentials)"
fi`)
}
