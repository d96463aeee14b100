#! 4 | vault.address | not a valid Vault address | scheme, host and port
issuer: https://tokens.example.com
vault:
  address: https://root:s3cret@vault.example.com
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
