#! 5 | vault.auth.jwt_file | applies to method kubernetes or jwt, not to cert | remove it
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: cert, cert: a, key: b, jwt_file: c}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
