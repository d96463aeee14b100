clients:
  - id: demo
    secrets: ["sha256:3trXouULVUVdcykTK_8OyZ30YJKrdlggsTm54F7MQKQ"]
    grants: [client_credentials, refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    introspect: true
    sessions: all
  - id: other
    secrets: ["sha256:jg1Fc137kpmNB_nzhct56cKWyGp9styMpczkJu_LfOU"]
    grants: [refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    sessions: own
