#! 10 | audit.fsync | sometimes | one of
#! 10 | audit.replica | printable | omit it
#! 10 | audit.dir | unknown | file
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings: [{name: signet-es256, algorithm: ES256}]
redis: {tls: {}}
audit: {file: records.jsonl, fsync: sometimes, replica: "a\tb", dir: x}
