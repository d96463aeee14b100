#! 12 | keys.copies[0] | under the issuer URL | origin URL
#! 13 | keys.copies[1] | not an https URL | origin URL
#! 14 | keys.copies[2] | not an https URL | origin URL
issuer: https://tokens.example.com/tenant
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings: [{name: signet-es256}]
redis: {tls: {}}
keys:
  copies:
    - https://Tokens.example.com:443/tenant/.well-known/jwks.json
    - http://bucket.example.com/jwks.json
    - https://user:secret@bucket.example.com/jwks.json
    - https://tokens.example.com/tenants/jwks.json
