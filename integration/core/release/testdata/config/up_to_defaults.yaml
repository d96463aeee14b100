# As much as the defaults allow: of max_ttl 1h, retire_margin 5m, clock_skew 5s, absolute 720h.
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: token, token: {file: secret}}
rings: [{name: signet-es256}]
redis: {tls: {}}
keys: {refresh_interval: 4m47s}
tokens: {ttl: 1h}
refresh: {idle: 720h}
audit: {fsync: everysec, file: issuance.jsonl}
