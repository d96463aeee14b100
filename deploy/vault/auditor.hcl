# signet-auditor: the policy for auditors. Written by `signet vault init`, which overwrites manual changes.
# It allows reading public keys and key metadata, and hashing values to search Vault's audit log.
# It does not allow signing or any change.

path "transit/keys" {
  capabilities = ["list"]
}

path "transit/keys/signet-es256" {
  capabilities = ["read"]
}

path "transit/keys/signet-refresh" {
  capabilities = ["read"]
}

# List the audit devices. Vault requires sudo for this path.
path "sys/audit" {
  capabilities = ["read", "sudo"]
}

# Compute the HMAC of a value as it appears in the log of the "file" audit device, or of any other.
path "sys/audit-hash/file" {
  capabilities = ["update"]
}

path "sys/audit-hash/*" {
  capabilities = ["update"]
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
