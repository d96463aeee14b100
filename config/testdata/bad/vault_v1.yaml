#! 4 | vault.address | ends in /v1 | remove /v1
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200/v1/
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
