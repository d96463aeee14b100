#! 7 | rings[0].publish_delay | (5m) + stale_if_error (1h) + refresh_interval (10s) + 2 * clock_skew (5s) = 1h5m20s | set publish_delay to 1h5m20s
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: a, publish_delay: 1h}
redis: {tls: {}}
