#! 7 | rings[0].rotation_period | publish_delay (24h) + max_ttl (1h) = 25h | above 25h, such as 50h
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: a, rotation_period: 25h}
redis: {tls: {}}
