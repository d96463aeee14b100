#! 9 | refresh.idle | longer than refresh.absolute (720h) | set idle to 720h
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
refresh: {idle: 721h}
