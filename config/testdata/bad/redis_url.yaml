#! 8 | redis.addresses[0] | is a URL | separate settings
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {addresses: ["redis://u:s3cret@h:1"], tls: {}}
