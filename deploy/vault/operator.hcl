# The minimum policy for `signet vault init`, `check` and `secret-id`, for a pipeline that sets up
# Vault without a root token. It assumes the default names. Adjust it if you use another mount,
# auth method path or key name, or if `name` in signet.yaml changes the prefix of policies, roles and
# the revocation log's mount.
#
# Use a dedicated token that has only this policy. Vault applies only the most specific rule that
# matches a path, so adding this policy to an administrator's token takes rights away from it.

# Enable the transit engine if it is missing.
path "sys/mounts" {
  capabilities = ["read"]
}
path "sys/mounts/transit" {
  capabilities = ["create", "update"]
}

# For --dedicated-mount.
path "sys/mounts/transit/tune" {
  capabilities = ["update"]
}

# Enable and configure the revocation log's KV engine, and replace a log that is unreadable.
path "sys/mounts/signet-revocations" {
  capabilities = ["create", "update"]
}
path "signet-revocations/config" {
  capabilities = ["create", "read", "update"]
}
path "signet-revocations/data/log/*" {
  capabilities = ["create", "read", "update"]
}
path "signet-revocations/metadata/log/*" {
  capabilities = ["read"]
}

# Create the ring keys and the refresh token MAC key. Export, backup and deletion are not
# granted. The config path is needed to reset deletion_allowed.
path "transit/keys/+" {
  capabilities = ["create", "read", "update"]
}
path "transit/keys/+/config" {
  capabilities = ["update"]
}

# For `vault transit import`, if `jwts` uses imported keys.
path "transit/wrapping_key" {
  capabilities = ["read"]
}
path "transit/keys/+/import" {
  capabilities = ["update"]
}
path "transit/keys/+/import_version" {
  capabilities = ["update"]
}

# Write the policies. Anyone who can write a policy can grant themselves any permission,
# so protect this token like a root token.
path "sys/policies/acl/signet-issuer" {
  capabilities = ["create", "read", "update"]
}
path "sys/policies/acl/signet-keeper" {
  capabilities = ["create", "read", "update"]
}
path "sys/policies/acl/signet-auditor" {
  capabilities = ["create", "read", "update"]
}
path "sys/policies/acl/signet-key-operator" {
  capabilities = ["create", "read", "update"]
}

# Detect keys that belong to another deployment, by reading its issuer policy.
path "sys/policy" {
  capabilities = ["read"]
}
path "sys/policies/acl/+" {
  capabilities = ["read"]
}

# Enable the AppRole auth method and tune its lockout, which requires sudo, and create the two roles.
path "sys/auth" {
  capabilities = ["read"]
}
path "sys/auth/approle" {
  capabilities = ["create", "update", "sudo"]
}
path "sys/auth/approle/tune" {
  capabilities = ["update", "sudo"]
}
path "auth/approle/role/signet-issuer" {
  capabilities = ["create", "read", "update"]
}
path "auth/approle/role/signet-keeper" {
  capabilities = ["create", "read", "update"]
}

# For `signet init --for auditor`.
path "auth/approle/role/signet-auditor" {
  capabilities = ["create", "read", "update"]
}

# For the Helm chart: check that the Kubernetes auth method is configured, and create the two roles.
path "auth/kubernetes/config" {
  capabilities = ["read"]
}
path "auth/kubernetes/role/signet-issuer" {
  capabilities = ["create", "read", "update"]
}
path "auth/kubernetes/role/signet-keeper" {
  capabilities = ["create", "read", "update"]
}

# For the jwt and cert auth methods, add the same rules for auth/jwt/config and auth/jwt/role/...,
# or for auth/cert/certs/....

# `signet vault check` looks for an audit device, which requires sudo.
path "sys/audit" {
  capabilities = ["read", "sudo"]
}

# For --credentials-dir, --keeper-credentials-dir and `signet vault secret-id`.
path "auth/approle/role/+/role-id" {
  capabilities = ["read"]
}
path "auth/approle/role/+/secret-id" {
  capabilities = ["create", "update", "list"]
}
path "auth/approle/role/+/secret-id/lookup" {
  capabilities = ["update"]
}
path "auth/approle/role/+/secret-id-accessor/lookup" {
  capabilities = ["update"]
}
path "auth/approle/role/+/secret-id-accessor/destroy" {
  capabilities = ["update"]
}

# `signet vault secret-id new --for` delivers a SecretID in a single-use wrapping token.
path "sys/wrapping/wrap" {
  capabilities = ["update"]
}

# `signet vault secret-id revoke` searches all tokens for those created with a SecretID, and
# revokes them. Listing accessors requires sudo.
path "auth/token/accessors" {
  capabilities = ["list", "sudo"]
}
path "auth/token/lookup-accessor" {
  capabilities = ["update"]
}
path "auth/token/revoke-accessor" {
  capabilities = ["update"]
}
