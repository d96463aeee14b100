clients:
  - id: login.service_~@1/a-b
    secrets: ["sha256:TA6fUyUOPD_r0IfUf4v9GKbVZedMEepkDE7o9yNiuuw", "sha256:16WdbEknd1KJzMAq6J7g5vfL6Wqx9Xn_bXqmFdvtGmU"]
    grants: [client_credentials, refresh_token, issue]
    subjects: ["user:*", "*"]
    audiences: [https://api.example.com, billing]
    scopes: [profile, "orders:*"]
    claims: [tenant, roles]
    ttl: 1s
    ring: signet-es256
    introspect: true
    sessions: all
  - {id: support, sessions: own}
  - {id: nobody, sessions: none, introspect: false, grants: []}
