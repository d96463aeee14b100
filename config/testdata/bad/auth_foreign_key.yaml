#! 5 | vault.auth.role_id | applies to method approle | remove it
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: token_file, token_file: a, role_id: {file: b}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
