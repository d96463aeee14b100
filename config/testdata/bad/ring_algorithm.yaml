#! 7 | rings[0].algorithm | "none" is not a supported signing algorithm | use one of ES256
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: a, algorithm: none}
redis: {tls: {}}
