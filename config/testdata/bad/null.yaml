#! 21 | listen.tls.cert | is null | set a value
#! 21 | listen.tls.key | is null | set a value
#! 26 | rings[0].max_ttl | is null | set a value
#! 26 | rings[0].rotation_period | is null | set a value
#! 27 | redis.tls | is null | set a value
#! 28 | tokens.ttl | is null | set a value
#! 29 | keys.require_revoked_list | is null | set a value
#! 29 | keys.revoked_kids | is null | set a value
#! 30 | signing.verify | is null | set a value
#! 31 | refresh.grace | is null | set a value
#! 31 | refresh.idle | is null | set a value
#! 31 | refresh.absolute | is null | set a value
#! 31 | refresh.replicas_ack | is null | set a value
#! 32 | audit.fsync | is null | set a value
#! 33 | jwts[0].ttl | is null | set a value
#! 34 | name | got no value | use a string
#! 24 | vault.auth.secret_id | is missing | {file: PATH}

# null is rejected where the default is not the safest value. Elsewhere it means unset.
issuer: https://tokens.example.com
listen: {address: null, tls: {cert: null, key: ~}}
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: null}
rings:
  - {name: signet-es256, algorithm: null, max_ttl: ~, rotation_period: ~, publish_delay: ~}
redis: {tls: null, insecure: true}
tokens: {ttl: null}
keys: {require_revoked_list: ~, revoked_kids: ~, cache_file: ~}
signing: {verify: null}
refresh: {grace: ~, idle: ~, absolute: ~, replicas_ack: ~}
audit: {fsync: null}
jwts: [{name: a, key: b, claims: {iss: c}, ttl: ~}]
name:
