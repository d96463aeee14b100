clients:
  - id: demo
    secrets: ["sha256:4_2A82Nnlobngju1ff7YsmkaWkPOK9nbhI--YAI13lY"]
    grants: [client_credentials, refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    introspect: true
    sessions: all
  - id: other
    secrets: ["sha256:BE0ZtR8jqFyHeoWx4bkSRzKmtbTWXIx-vITSxm1bumk"]
    grants: [refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    sessions: own
  - id: portal
    secrets: ["sha256:0VTaqRIr1aKPstL_-ftEbwFI53Lvhce4Qf2LGl1k1xQ"]
    grants: [token_exchange, refresh_token]
    users: [{issuer: idp, audience: portal, claims: {groups: staff}}]
    audiences: ["https://api.example.com"]
issuers: [{name: idp, issuer: "https://idp.example.com", jwks: {"keys":[{"use":"sig","kty":"EC","kid":"cluster","crv":"P-256","alg":"ES256","x":"0CtaOh7Y3tKpQPB_xk25zDFiET6JPcLTQcOlcYYiK9s","y":"Kl5SX-R1F0_-Gw2LX69OQd2BihMA2e4XH0n4nfeeITw"}]}}]
