// Package vaultspec defines what Signet needs in Vault: the transit keys, the revocation log, the
// least-privilege policies in deploy/vault, and the roles that Signet authenticates with.
// There are three identities: the issuer signs tokens, the keeper rotates and retires keys,
// and human auditors review what was signed.
//
// The package does not talk to Vault. `signet vault init` provisions these definitions,
// package vaultcheck compares Vault with them, and `signet audit reconcile` recognizes
// them in Vault's audit log.
package vaultspec

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"signet/internal/deployment"
	"signet/internal/transitname"
	"signet/vaultkeys"
)

// DefaultMount is the transit engine's default mount path.
const DefaultMount = "transit"

// UnhashedRequestKeys lists the request fields that Vault logs unhashed on a dedicated
// mount
// (https://developer.hashicorp.com/vault/api-docs/system/mounts#tune-mount-configuration).
// The "input" field holds a digest or, for Ed25519, ML-DSA and HMAC, the JWS signing input.
// The "reference" field holds the token's jti. None of the fields contains a secret or a
// signature.
var UnhashedRequestKeys = []string{"input", "reference", "key_version"}

// A Spec describes what one deployment needs in Vault.
type Spec struct {
	Name   deployment.Name        // prefix of policy and role names; defaults to signet
	Mount  string                 // defaults to DefaultMount
	Rings  []vaultkeys.RingConfig // at least one is required; only the name, algorithm and RSA size are used
	JWTs   []JWTKey               // keys used by the profiles in the jwts section
	MACKey string                 // refresh token MAC key; defaults to NAME-refresh
	// RevocationLog is a directory in a KV engine of version 2, as MOUNT/data/DIRECTORY. It
	// defaults to one in the deployment's own engine.
	RevocationLog string
	// Issuer and Keeper describe how each identity authenticates. If Keeper.Method is
	// empty, the keeper inherits the issuer's method, provided that the issuer uses AppRole
	// or Keeper.Bound is set. If neither condition holds, the keeper has no role.
	Issuer, Keeper Login
}

// SetDefaults fills in the fields that have defaults.
func (s *Spec) SetDefaults() {
	s.Name = cmp.Or(s.Name, deployment.Default)
	s.Mount = cmp.Or(strings.Trim(s.Mount, "/"), DefaultMount)
	s.MACKey = cmp.Or(strings.Trim(s.MACKey, "/"), s.Name.MACKey())
	s.RevocationLog = cmp.Or(s.RevocationLog, s.Name.RevocationLog())
	s.Issuer.SetDefaults()
	if s.Keeper.Method == "" && (s.Issuer.Method == AppRole || s.Keeper.Bound != "") {
		s.Keeper.Method = s.Issuer.Method
		s.Keeper.Mount = cmp.Or(s.Keeper.Mount, s.Issuer.Mount)
	}
	if s.Keeper.Method != "" {
		s.Keeper.SetDefaults()
	}
}

// Validate checks a Spec whose defaults are set. In particular, names must not contain
// characters that have a special meaning in a policy's HCL.
func (s *Spec) Validate() error {
	var problems []error
	addProblem := func(format string, args ...any) { problems = append(problems, fmt.Errorf(format, args...)) }

	if !transitname.ValidMount(s.Mount) {
		addProblem("transit mount %q must be a path that consists of letters, digits, '_', '.' and '-'", s.Mount)
	}
	if !s.Name.Valid() {
		addProblem("name %q may contain only lowercase letters, digits, '_' and '-'", s.Name)
	} else if _, ok := transitname.LogMount(s.RevocationLog); !ok {
		addProblem("revocation log %q must have the form MOUNT/data/DIRECTORY", s.RevocationLog)
	}
	for _, id := range s.Identities() {
		if id.Login.Method == "" {
			continue
		}
		if err := id.Login.validate(); err != nil {
			addProblem("%s: %w", id.Policy, err)
		}
	}
	if len(s.Rings) == 0 {
		addProblem("no key ring is configured: add at least one under rings")
	}
	if s.Issuer.Bound != "" && s.Issuer.Bound == s.Keeper.Bound && s.Issuer.Mount == s.Keeper.Mount {
		addProblem("the issuer and the keeper are bound to the same workload, which would let that workload both sign tokens and rotate keys: bind the keeper to a different workload")
	}

	seen := map[string]bool{}
	for _, k := range s.Keys() {
		switch {
		case !transitname.ValidKey(k.Name):
			addProblem("key name %q may contain only letters, digits, '_' and '-'", k.Name)
		case k.Params.KeyType == "":
			addProblem("ring %s: unsupported signing algorithm %q", k.Name, k.Algorithm)
		case seen[k.Name]:
			addProblem("key name %s is used twice: each transit key must have a single purpose", k.Name)
		}
		seen[k.Name] = true
	}
	return errors.Join(problems...)
}
