#! 8 | listen.address | expected host:port, got a number | or another host:port
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings: [{name: signet-es256}]
redis: {tls: {}}
listen: {address: 8080}
