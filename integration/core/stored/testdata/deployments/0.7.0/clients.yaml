clients:
  - id: demo
    secrets: ["sha256:WHRpfbJzbwsMnEsFz4Of2LjXkr_fJZP2SM3ZexyxXSo"]
    grants: [client_credentials, refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    introspect: true
    sessions: all
  - id: other
    secrets: ["sha256:xee6IsBzSy1aucdwHGJtGN4rFmVkfq-eG2BSxQzTnro"]
    grants: [refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    sessions: own
