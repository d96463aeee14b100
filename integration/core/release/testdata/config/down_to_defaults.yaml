# As little as the defaults allow: of the key times 1h5m20s, ttl 5m, idle 168h.
issuer: https://tokens.example.com
vault:
  address: https://vault.example.com:8200
  auth: {method: token, token: {file: secret}}
rings:
  - {name: signet-es256, publish_delay: 1h5m20s, max_ttl: 5m, retire_margin: 23s}
  - {name: signet-eddsa, algorithm: EdDSA, rotation_period: 90001s}
redis: {tls: {}}
refresh: {absolute: 168h}
