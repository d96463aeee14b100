# Every key, with the largest value where it has one.
issuer: https://tokens.example.com/tenant/
listen:
  address: "0.0.0.0:8443"
  drain: 5m
  tls: {cert: cert.pem, key: key.pem}
ops: {address: "[::1]:9091"}
vault:
  address: https://vault.example.com:8200
  insecure: false
  namespace: team/a
  ca_cert: cert.pem
  transit_mount: signet/transit
  auth:
    method: approle
    mount: approle-signet
    role_id: {file: secret}
    secret_id: {env: HOME}
rings:
  - {name: signet-es256, algorithm: ES256, publish_delay: 17000h, max_ttl: 12h, rotation_period: 17520h, retire_margin: 17520h}
  - {name: ES384, algorithm: ES384, publish_delay: 17000h, max_ttl: 12h, rotation_period: 17520h, retire_margin: 17520h}
  - {name: ES512, algorithm: ES512, publish_delay: 17000h, max_ttl: 12h, rotation_period: 17520h, retire_margin: 17520h}
  - {name: RS256, algorithm: RS256, rsa_bits: 2048, publish_delay: 17000h, max_ttl: 12h, rotation_period: 17520h, retire_margin: 17520h}
  - {name: RS384, algorithm: RS384, rsa_bits: 3072, publish_delay: 17000h, max_ttl: 12h, rotation_period: 17520h, retire_margin: 17520h}
  - {name: RS512, algorithm: RS512, rsa_bits: 4096, publish_delay: 17000h, max_ttl: 12h, rotation_period: 17520h, retire_margin: 17520h}
  - {name: PS256, algorithm: PS256, rsa_bits: 2048, publish_delay: 17000h, max_ttl: 12h, rotation_period: 17520h, retire_margin: 17520h}
  - {name: PS384, algorithm: PS384, rsa_bits: 3072, publish_delay: 17000h, max_ttl: 12h, rotation_period: 17520h, retire_margin: 17520h}
  - {name: PS512, algorithm: PS512, rsa_bits: 4096, publish_delay: 17000h, max_ttl: 12h, rotation_period: 17520h, retire_margin: 17520h}
  - {name: EdDSA, algorithm: EdDSA, publish_delay: 17000h, max_ttl: 12h, rotation_period: 17520h, retire_margin: 17520h}
  - {name: HS256, algorithm: HS256, publish_delay: 17520h, max_ttl: 12h, rotation_period: 17520h, retire_margin: 17520h}
keys:
  refresh_interval: 1h
  jwks_max_age: 168h
  stale_if_error: 168h
  clock_skew: 1m
  revoked_kids: [NzbLsXh8uDCcd-6MNwXF4W_7noWXFZAfHkxZsRGC9Xs]
keeper:
  vault:
    auth: {method: approle, mount: approle-signet, role_id: {env: HOME}, secret_id: {file: secret}}
  trim_after: 87600h
signing: {in_flight: 64, batch_max: 1000, queue_max: 1000000, verify: all}
redis:
  addresses: ["redis-1.example.com:26379", "redis-2.example.com:26379"]
  master_name: mymaster
  username: signet
  password: {file: secret}
  sentinel_username: signet-sentinel
  sentinel_password: {file: secret}
  tls: {ca_cert: cert.pem, cert: cert.pem, key: key.pem, server_name: redis.example.com}
tokens: {ttl: 12h}
refresh:
  mac_key: signet-mac
  grace: 87600h
  idle: 87600h
  absolute: 87600h
clients: {file: clients.yaml}
audit: {stdout: true, file: records/issuance.jsonl, fsync: always, replica: signet-1}
