#! 5 | vault.auth.token | inline secrets are not allowed | {file: PATH}
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: token, token: hvs.s3cret}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
