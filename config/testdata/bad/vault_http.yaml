#! 4 | vault.address | unencrypted | insecure: true
issuer: https://tokens.example.com
vault:
  address: http://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
