clients:
  - id: demo
    secrets: ["sha256:nwuB9cEcDItcLSDyuGpBHEIST9om7HJ6bj8WkKa85yI"]
    grants: [client_credentials, refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    introspect: true
    sessions: all
  - id: other
    secrets: ["sha256:vQcmdw3wd4C7t5LoZ2z1zxrQLIKSTrJyR1ILRp_kvk8"]
    grants: [refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    sessions: own
