#! 7 | rings[0].name | "a/b" is not a valid transit key name | letters, digits
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: a/b}
redis: {tls: {}}
