clients:
  - id: demo
    secrets: ["sha256:pgGh1DveEGaSYf8PZaK_wOATwiYYLO-DH2h-tMUgevE"]
    grants: [client_credentials, refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    introspect: true
    sessions: all
  - id: other
    secrets: ["sha256:M0h0tJrsGHo5x68-Lkn0jTDk5AKKe7aixWnj9IwW15A"]
    grants: [refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    sessions: own
