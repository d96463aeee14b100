# A clients file that uses each kind of credential and grant, so that the commands print every member.
issuers:
  - {name: ci, issuer: https://ci.example.com, audience: signet, jwks: {url: https://ci.example.com/jwks}}
  - {name: okta, issuer: https://okta.example.com}
clients:
  - id: orders
    secrets:
      - {hash: "sha256:16WdbEknd1KJzMAq6J7g5vfL6Wqx9Xn_bXqmFdvtGmU", expires: 2020-01-31}
      - "sha256:TA6fUyUOPD_r0IfUf4v9GKbVZedMEepkDE7o9yNiuuw"
    assertions: [{issuer: ci, subject: deploy, claims: {ref: main}}]
    keys: {url: https://orders.example.com/jwks}
    grants: [client_credentials, issue, refresh_token, token_exchange]
    subjects: ["user:*"]
    users: [{issuer: okta, audience: portal, subject: "email:{email}", claims: {groups: staff}}]
    exchanges: [https://orders.example.com]
    audiences: [https://api.example.com, https://orders.example.com]
    scopes: [profile]
    claims: [roles]
    own_claims: {tenant: acme}
    ttl: 10m
    tokens_per_minute: 600
    idle: 1h
    absolute: 8h
    grace: 10s
    typ: JWT
    introspect: true
    sessions: own
    dpop: true
    dpop_urls: [https://orders.example.com/refresh]
    jwts: [bot]
  - id: demo
    certificates: [{ca_cert: ca.pem, dns: demo.example.com}, {ca_cert: ca.pem, uri: "spiffe://example.com/demo"}]
    certificate_bound: true
    subjects: ["user:*"] # has no effect, which causes a warning
    grants: [client_credentials]
    audiences: [https://api.example.com]
