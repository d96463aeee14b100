# signet-issuer: the policy for `signet serve`. Written by `signet vault init`, which overwrites manual changes.
# It allows signing, reading public keys and logging revocations, but not rotating, configuring, exporting, backing up or deleting keys.
#
# Requests must pin a key version and send parameters as JSON strings, because Vault compares only strings.
# Unlisted values are rejected, which rules out the latest version, other hashes and other encodings.
# The empty string must be denied explicitly: it passes any allow list, and transit treats it as the default.
# Paths are exact, so sign/<key>/<hash> and hmac/<key>/<hash>, which select the hash by path, are denied.

# Ring signet-es256: ES256.
path "transit/keys/signet-es256" {
  capabilities = ["read"]
}

path "transit/sign/signet-es256" {
  capabilities = ["update"]
  required_parameters = ["key_version", "marshaling_algorithm", "hash_algorithm", "prehashed"]
  allowed_parameters = {
    "key_version"          = ["1*", "2*", "3*", "4*", "5*", "6*", "7*", "8*", "9*"]
    "marshaling_algorithm" = ["jws"]
    "hash_algorithm"       = ["sha2-256"]
    "prehashed"            = ["true"]
    "batch_input"          = []
    "input"                = []
  }
  denied_parameters = {
    "key_version"          = [""]
    "marshaling_algorithm" = [""]
    "hash_algorithm"       = [""]
    "prehashed"            = [""]
  }
}

# The refresh token MAC key. Only this one derivation label is allowed.
path "transit/keys/signet-refresh" {
  capabilities = ["read"]
}

path "transit/hmac/signet-refresh" {
  capabilities = ["update"]
  required_parameters = ["key_version", "input"]
  allowed_parameters = {
    "key_version" = ["1*", "2*", "3*", "4*", "5*", "6*", "7*", "8*", "9*"]
    "input"       = ["c2lnbmV0IHJlZnJlc2ggdjE="]
  }
  denied_parameters = {
    "key_version" = [""]
    "input"       = [""]
  }
}

# The revocation log, and the settings of its KV engine, which `signet vault check` reads.
path "signet-revocations/data/log/*" {
  capabilities = ["create", "read", "update"]
}

path "signet-revocations/config" {
  capabilities = ["read"]
}

# Manage the caller's own token. The role omits the default policy, which would also allow this,
# because Vault renders that policy on every request, halving signing throughput.
path "auth/token/lookup-self" {
  capabilities = ["read"]
}

path "auth/token/renew-self" {
  capabilities = ["update"]
}

path "auth/token/revoke-self" {
  capabilities = ["update"]
}

# `signet vault check` uses this to verify that the token has no excess permissions.
path "sys/capabilities-self" {
  capabilities = ["update"]
}
