clients:
  - id: demo
    secrets: ["sha256:j-kSE0fIz3dx7MKkXtz1UAc30qDBOObyWfo-nzz-1Wg"]
    grants: [client_credentials, refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    introspect: true
    sessions: all
  - id: other
    secrets: ["sha256:Vwzm6pw5J8AFbR4uTZWvsGAno6oDtc21Iz5SI8eQB3Y"]
    grants: [refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    sessions: own
