#! 7 | rings[0].rsa_bits | does not apply to ES256 | remove it
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: a, algorithm: ES256, rsa_bits: 2048}
redis: {tls: {}}
