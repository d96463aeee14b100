#! 9 | tokens.ttl | 2h is longer than the max_ttl (1h) | set ttl to 1h
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
tokens: {ttl: 2h}
