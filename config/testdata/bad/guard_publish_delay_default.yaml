#! 7 | rings[0].publish_delay | 24h is shorter | set publish_delay to 24h5m20s
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
keys: {stale_if_error: 24h}
