#! 8 | audit.stdout | no destination | stdout: true
#! 8 | audit.fsync | no effect without file | file: PATH
issuer: https://tokens.example.com
vault: {address: https://vault.example.com:8200, auth: {method: token_file, token_file: token}}
rings: [{name: signet-es256, algorithm: ES256}]
redis: {tls: {}}

audit: {stdout: false, fsync: always}
