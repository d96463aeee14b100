#! 2 | name | "Shop:eu" is not a valid prefix for key, policy and role names | lowercase
name: "Shop:eu"
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: shop-es256, algorithm: ES256}
redis: {tls: {}}
