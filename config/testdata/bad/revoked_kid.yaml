#! 11 | keys.revoked_kids[0] | is not a valid kid | 43 characters
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
keys:
  revoked_kids:
    - signet-es256:v1
