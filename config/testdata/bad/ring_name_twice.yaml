#! 8 | rings[1].name | already used by the ring on line 7 | its own transit key
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
  - {name: signet-es256, algorithm: ES384}
redis: {tls: {}}
