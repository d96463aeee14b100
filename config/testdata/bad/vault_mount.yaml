#! 5 | vault.transit_mount | "/transit/" is not a valid mount path | without leading or trailing slash
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  transit_mount: /transit/
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
