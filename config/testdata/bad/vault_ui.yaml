#! 4 | vault.address | web UI | remove /ui
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200/ui/vault/secrets
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
