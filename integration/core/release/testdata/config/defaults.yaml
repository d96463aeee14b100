# The least that a file must have: the defaults go together.
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: token, token: {file: secret}}
rings: [{name: signet-es256}]
redis: {tls: {}}
