#! 6 | vault.auth.method | requires an https Vault address | vault.address
issuer: https://tokens.example.com
vault:
  address: http://vault.example.com:8200
  insecure: true
  auth: {method: cert, cert: a, key: b}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
