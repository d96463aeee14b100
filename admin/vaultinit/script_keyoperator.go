package vaultinit

import (
	"fmt"
	"strings"
)

// extendsPolicy defines the shell's version of [planner.keyOperatorStep]. Its arguments are the
// policy's name, the log's path and the rings. A ring is new if the issuer's stored policy lacks it.
//
// The body is a subshell, so that no error stops the script. On success, the file holds the stored
// policy, so that Terraform does not remove the rules it kept.
//
// The team that runs the script may not have Signet, so awk compares the policies. It does not parse
// HCL: a rule is the text from a line that starts with "path " to a line that is "}", as Signet
// writes it, and two rules are equal only if their texts are. The program reads the stored policy,
// which `found` left in $out, and then the wanted one. Its lines do this, in order:
//
//  1. Start a rule, and note its path.
//  2. Add the line to the rule.
//  3. Skip the rest until the rule is complete.
//  4. In the stored policy (NR == FNR), remember the rule.
//  5. In the wanted policy, skip a rule that is stored too, and forget it.
//  6. Fail if a missing rule is for neither a new ring nor the log, because an administrator may
//     have removed or edited it on purpose.
//  7. Print the missing rule.
//  8. At the end, fail if a stored rule that is not wanted has a wildcard, which the new rules would
//     override.
const extendsPolicy = `# Creates a policy, or adds new rings to it unless it was edited.
extends_policy() (
  name=$1 log=$2 new='^$'; shift 2
  if ! found policy read "$name"; then
    vault policy write "$name" "$name.hcl"; exit
  fi
  for ring; do
    case $issuer_policy in *"/keys/$ring\""*) continue; esac
    new="$new|/(keys|hmac)/$ring"'["/]'
  done
  added=$(printf '%s\n' "$out" | awk -v new="$new" -v own="\"$log\"" '
    /^path / { rule = ""; path = $2 }
    { rule = rule "\n" $0 }
    $0 != "}" { next }
    NR == FNR { stored[rule] = path; next }
    rule in stored { delete stored[rule]; next }
    path !~ new && path != own { exit 1 }
    { print rule }
    END { for (rule in stored) if (stored[rule] ~ /[*+]/) exit 1 }
  ' - "$name.hcl") || exit 1
  [ -n "$added" ] || { printf '%s\n' "$out" > "$name.hcl"; exit; }
  expiration=$(get read -field=expiration "sys/policies/acl/$name" \
    2> /dev/null)
  [ -z "$expiration" ] || exit 1
  printf '%s\n%s\n' "$out" "$added" > "$name.hcl" &&
    vault policy write "$name" "$name.hcl"
)`

// notesUnrevocable defines a shell function that adds to $unrevocable each new ring that a stored
// policy lacks. Its arguments are the policy's name, the transit mount and the rings. It assumes
// that any wildcard in the mount covers the ring.
const notesUnrevocable = `notes_unrevocable() {
  out=$(get policy read "$1" 2> /dev/null) || return 0
  mount=$2; shift 2
  for ring; do
    case $issuer_policy in *"/keys/$ring\""*) continue; esac
    printf '%s\n' "$out" |
      grep -Eq "\"$mount/(keys/$ring\"|[^\"]*[*+])" ||
      unrevocable="$unrevocable $ring"
  done
}
unrevocable=`

// failIfUnrevocable follows the script's other commands, because the service can run anyway.
const failIfUnrevocable = `if [ -n "$unrevocable" ]; then
  echo "The key operator policy lacks rules for:$unrevocable" >&2
  exit 1
fi`

// keyOperatorCommand returns the command that creates or extends the key operator's policy. The
// script continues without that policy, because the service does not need it.
func (c *Config) keyOperatorCommand() string {
	var rings []string
	for _, ring := range c.Rings {
		rings = append(rings, ring.Name)
	}
	return extendsPolicy + "\n" + notesUnrevocable + "\n" + wrapScript(fmt.Sprintf("extends_policy %[1]s '%[2]s' %[4]s || {\n"+
		"echo Skipped %[1]s.hcl. Operators need its rules to revoke keys, so add any that the policy lacks. >&2\n"+
		"notes_unrevocable %[1]s %[3]s %[4]s\n}", c.Name.KeyOperator(), c.LogSecrets(), c.Mount, strings.Join(rings, " ")))
}
