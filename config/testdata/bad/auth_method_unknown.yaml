#! 5 | vault.auth.method | "userpass" is not a supported auth method | approle, token_file or token
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: userpass}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
