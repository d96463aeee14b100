#! 7 | rings[0].retire_margin | the request deadline (3s) = 23s | set retire_margin to 23s
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: a, retire_margin: 22s}
redis: {tls: {}}
