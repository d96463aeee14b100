clients:
  - id: demo
    secrets: ["sha256:zL4rQkJ4KKKZWKJGkkFD-RA5vZD8YA0UnG7QyLTq0jA"]
    grants: [client_credentials, refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    introspect: true
    sessions: all
  - id: other
    secrets: ["sha256:wa2kgY09Vs5ST_ppClIA99boWhx8Xt_VGKMU-t0rRkk"]
    grants: [refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    sessions: own
