#! 9 | tokens.dpop_algorithms | expected a list | dpop_algorithms: [...]
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
tokens: {dpop_algorithms: ES256}
