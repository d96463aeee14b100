clients:
  - id: demo
    secrets: ["sha256:eZoLgiUQE8hyyKJUthBNtZn3g7XiFJCduFqxIElWYc8"]
    grants: [client_credentials, refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    introspect: true
    sessions: all
  - id: other
    secrets: ["sha256:iBnd2R8SaJMVRzb7yvb_LX-ql4H_r4ukcLVn7lklDz4"]
    grants: [refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    sessions: own
  - id: portal
    secrets: ["sha256:pLWyRrLexA_09_i9K1726nZJ9LZ9fRVer7USlCMJqhg"]
    grants: [token_exchange, refresh_token]
    users: [{issuer: idp, audience: portal, claims: {groups: staff}}]
    audiences: ["https://api.example.com"]
issuers: [{name: idp, issuer: "https://idp.example.com", jwks: {"keys":[{"use":"sig","kty":"EC","kid":"cluster","crv":"P-256","alg":"ES256","x":"1z5gszFuLhKRFzMXKMpReeC_jLIETKrsx1b1nlQApHc","y":"ie572fm-dO-fHfpOzYZV52LUtb1YjMxSvI1obI_1Yiw"}]}}]
