# The smallest values, and the keys that others exclude.
issuer: http://localhost:8080
listen: {address: "127.0.0.1:8080", drain: 0s}
vault:
  address: http://127.0.0.1:8200
  insecure: true
  auth: {method: token_file, token_file: secret}
rings:
  - {name: signet-es256, publish_delay: 3050ms, max_ttl: 1s, rotation_period: 4051ms, retire_margin: 5050ms}
  - {name: signet-hs256, algorithm: HS256, publish_delay: 0s, max_ttl: 1s, rotation_period: 1001ms, retire_margin: 5050ms}
keys: {refresh_interval: 50ms, jwks_max_age: 1s, stale_if_error: 0s, clock_skew: 1s, revoked_kids: []}
keeper: {vault: {auth: {method: token, token: {env: HOME}}}, trim_after: 24h}
signing: {in_flight: 1, batch_max: 1, queue_max: 4, verify: one}
redis: {addresses: ["127.0.0.1:7000", "127.0.0.1:7001"], cluster: true, insecure: true, password: {env: HOME}}
tokens: {ttl: 1s}
refresh: {grace: 0s, idle: 1s, absolute: 1s}
audit: {stdout: false, file: issuance.jsonl, fsync: no}
