clients:
  - id: demo
    secrets: ["sha256:-HLodB_3fqf_qmmiSGT4QLwvTlE2ZXmzTf4P_PyEfeA"]
    grants: [client_credentials, refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    introspect: true
    sessions: all
  - id: other
    secrets: ["sha256:A22BgGEuBO0MVyh0ymaSQF-63Zldfjx1WxL5NFqdMec"]
    grants: [refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    sessions: own
