#! 9 | tokens.dpop_algorithms[1] | is listed twice | remove the duplicate
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
tokens: {dpop_algorithms: [ES256, ES256]}
