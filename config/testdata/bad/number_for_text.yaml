#! 7 | rings[0].name | expected a string, got a number | quotes
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: 256, algorithm: ES256}
redis: {tls: {}}
