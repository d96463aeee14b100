clients:
  - id: demo
    secrets: ["sha256:0Wcu4_UeixHXsGI_MsO0qX7L6Wl5yajMM6HU3hlyK-4"]
    grants: [client_credentials, refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    introspect: true
    sessions: all
  - id: other
    secrets: ["sha256:k6RMW7BxlzkZOI5msIo2V1zW5qHDf48lsgssWR-XzU8"]
    grants: [refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    sessions: own
