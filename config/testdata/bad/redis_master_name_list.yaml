#! 8 | redis.master_name | expected a string, got a list | use a string
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {addresses: ["a:1", "b:1"], master_name: [m], tls: {}}
