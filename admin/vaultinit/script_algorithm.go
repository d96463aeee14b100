package vaultinit

import (
	"fmt"

	"signet/vaultkeys/transit"
	"signet/vaultkeys/transitparams"
)

// keepsAlgorithm defines a shell function that fails if an existing key has another algorithm.
//
// The type does not reveal the algorithm of an RSA key, or of an ML-DSA key in Vault Enterprise, so
// the function then looks in the issuer policy for a comment such as "# Ring web: RS256.".
// As in the planner, --narrow-policies skips only that part.
// The body is a subshell, so that the rest of the script keeps the administrator's output format.
const keepsAlgorithm = `keeps_algorithm() (
  policy=$1 key=$2 algorithm=$3 key_type=$4 narrow=$5
  unset VAULT_FORMAT BAO_FORMAT
  vault read "$key" > /dev/null 2>&1 || exit 0
  case $(vault read -field=type "$key"),$key_type in
    rsa-*,rsa-* | ml-dsa,mldsa-*)
      [ "$narrow" = false ] || exit 0
      vault policy read "$policy" 2> /dev/null |
        grep -E "^# (Ring|JWT|Behind).*: ([RP]S|ML)" |
        grep -F " ${key##*/}: " | grep -Fv ": $algorithm." >&2 || exit 0
      echo "If no replica uses that algorithm, ask for a script" >&2
      echo "from: signet vault init --dry-run --narrow-policies" >&2 ;;
    "$key_type,$key_type") exit 0 ;;
  esac
  echo "Nothing was changed: $key cannot switch to $algorithm." >&2
  echo "See docs/operate/keys.md#change-the-signing-algorithm." >&2
  exit 1
)`

// algorithmGuard prints the check that the planner cannot make without access to Vault.
func (r *report) algorithmGuard(c *Config) {
	r.script("\n# Another algorithm for an existing key would stop the replicas.")
	r.line("%s", keepsAlgorithm)

	paths := transit.Paths{Mount: c.Mount}
	for _, key := range c.SigningKeys() {
		keyType := transitparams.Of(key.Algorithm, key.RSABits).KeyType
		r.script(fmt.Sprintf("keeps_algorithm %s %s %s %s %t", c.Name.Issuer(), paths.Key(key.Name), key.Algorithm, keyType, c.NarrowPolicies) + orExit)
	}
}
