#! 9 | keys.jwks_max_age | 1.5s is not a whole number | use 2s
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
keys: {jwks_max_age: 1500ms}
