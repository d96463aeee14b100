#! 4 | vault.address | must use https or http | scheme, host and port
issuer: https://tokens.example.com
vault:
  address: unix://vault
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
