#! 7 | rings[0].rsa_bits | does not support 2560-bit | 2048, 3072 or 4096
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: a, algorithm: RS256, rsa_bits: 2560}
redis: {tls: {}}
