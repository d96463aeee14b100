# signet-keeper: the policy for key rotation. Written by `signet vault init`, which overwrites manual changes.
# It allows adding versions, raising minimum versions and trimming. It does not allow signing, or enabling
# export, deletion or plaintext backups of a key.

# Ring signet-es256: ES256.
path "transit/keys/signet-es256" {
  capabilities = ["read"]
}

path "transit/keys/signet-es256/rotate" {
  capabilities = ["update"]
  denied_parameters = {
    "*" = []
  }
}

path "transit/keys/signet-es256/config" {
  capabilities = ["update"]
  allowed_parameters = {
    "min_decryption_version" = ["1*", "2*", "3*", "4*", "5*", "6*", "7*", "8*", "9*"]
    "min_encryption_version" = ["1*", "2*", "3*", "4*", "5*", "6*", "7*", "8*", "9*"]
  }
  denied_parameters = {
    "min_decryption_version" = [""]
    "min_encryption_version" = [""]
  }
}

path "transit/keys/signet-es256/trim" {
  capabilities = ["update"]
  required_parameters = ["min_available_version"]
  allowed_parameters = {
    "min_available_version" = ["1*", "2*", "3*", "4*", "5*", "6*", "7*", "8*", "9*"]
  }
  denied_parameters = {
    "min_available_version" = [""]
  }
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
