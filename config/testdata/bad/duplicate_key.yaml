#! 10 | tokens | duplicate key, first set on line 9 | remove the duplicate
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
tokens: {ttl: 5m}
tokens: {ttl: 6m}
