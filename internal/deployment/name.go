// Package deployment derives Vault and Redis names from a deployment's name, so that
// several deployments can share a Vault and a Redis.
package deployment

import (
	"regexp"
	"strings"
)

// A Name identifies a deployment. It is the value of the "name" configuration setting.
type Name string

// Default is the name used when none is configured.
const Default Name = "signet"

// namePattern matches valid names. It excludes uppercase letters, because Vault policy and
// role names are case-insensitive
// (https://developer.hashicorp.com/vault/api-docs/system/policies). It also excludes ':',
// which terminates the Redis prefix, and braces, which select a Redis Cluster slot.
var namePattern = regexp.MustCompile(`^[a-z0-9]([a-z0-9_-]{0,62}[a-z0-9])?$`)

// Valid reports whether n can be used as a prefix for key, policy and role names.
func (n Name) Valid() bool { return namePattern.MatchString(string(n)) }

// Issuer returns the name of the replicas' policy and role.
func (n Name) Issuer() string { return string(n) + "-issuer" }

// Keeper returns the name of the keepers' policy and role.
func (n Name) Keeper() string { return string(n) + "-keeper" }

// Auditor returns the name of the auditors' policy.
func (n Name) Auditor() string { return string(n) + "-auditor" }

// KeyOperator returns the name of the policy for operators who run `signet keys`.
func (n Name) KeyOperator() string { return string(n) + "-key-operator" }

// MACKey returns the default name of the refresh token MAC key.
func (n Name) MACKey() string { return string(n) + "-refresh" }

// Ring returns the name of the key ring that `signet init` creates for algorithm.
func (n Name) Ring(algorithm string) string { return string(n) + "-" + strings.ToLower(algorithm) }

// RevocationMount returns the path of the deployment's own KV engine.
func (n Name) RevocationMount() string { return string(n) + "-revocations" }

// RevocationLog returns the default directory of the revocation log in Vault's API.
func (n Name) RevocationLog() string { return n.RevocationMount() + "/data/log" }

// RedisPrefix returns the prefix of every Redis key.
func (n Name) RedisPrefix() string { return string(n) + ":" }
