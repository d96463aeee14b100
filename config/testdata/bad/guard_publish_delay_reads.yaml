#! 7 | rings[0].publish_delay | half of publish_delay (1m) | set publish_delay to 2m
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: a, publish_delay: 1m}
redis: {tls: {}}
keys: {refresh_interval: 30s, jwks_max_age: 1s, stale_if_error: 0s, clock_skew: 1s}
