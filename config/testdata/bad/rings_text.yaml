#! 6 | rings[0] | expected a mapping, got a string | key: value
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings: [signet-es256]
redis: {tls: {}}
