#! 1 | refresh.mac_key | the name of a key ring | rename the ring
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-refresh, algorithm: ES256}
redis: {tls: {}}
