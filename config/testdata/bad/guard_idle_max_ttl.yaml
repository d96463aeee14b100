#! 9 | refresh.idle | shorter than the longest max_ttl (1h) | set idle to 1h
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
refresh: {idle: 30m}
