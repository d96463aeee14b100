#! 10 | keeper.vault.auth | same as vault.auth | its own token file
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: token_file, token_file: token}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
keeper:
  vault: {auth: {method: token_file, token_file: token}}
