#! 2 | "\u00a0audit" | contains a no-break space at position 1 | did you mean audit?
 audit: {}
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
