#! 11 | redis.sentinel_username | only to Sentinel | set master_name
#! 12 | redis.sentinel_password | only to Sentinel | set master_name
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis:
  tls: {}
  sentinel_username: u
  sentinel_password: {env: P}
