#! 9 | keys.former.until | "next year" is not a timestamp | use RFC 3339
#! 9 | keys.former.file | is missing | set `file: former.json`
issuer: https://tokens.example.com
vault: {address: "https://vault.example.com", auth: {method: token_file, token_file: token}}
redis: {tls: {}}
rings: [{name: a}]
keys:
  refresh_interval: 10s
  former: {until: next year}
