clients:
  - id: demo
    secrets: ["sha256:Zue3gLotA-uVeW9e9ZQMLfZZ21SPVAXexgZm6hRfV3U"]
    grants: [client_credentials, refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    introspect: true
    sessions: all
  - id: other
    secrets: ["sha256:hifd3yLEP2cUotDrL1ALhGdTtVrcpi4RtGBtkmxjt_8"]
    grants: [refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    sessions: own
