clients:
  - id: demo
    secrets: ["sha256:a0wOLIr604KwtH41rIGbbJI4lv0oyQohx_SjEhOm_ew"]
    grants: [client_credentials, refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    introspect: true
    sessions: all
  - id: other
    secrets: ["sha256:V3xJdSUJq1DGLBN3RT7UkdpYjdoEOPc9dt5by9D3LoA"]
    grants: [refresh_token, issue]
    subjects: ["*", "user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: ["profile", "orders:*"]
    claims: [tenant, roles]
    sessions: own
  - id: portal
    secrets: ["sha256:xOJbkmPFXIGSzv6pNl8xt-N3LfwfTZpQVrQh4fxWn6w"]
    grants: [token_exchange, refresh_token]
    users: [{issuer: idp, audience: portal, claims: {groups: staff}}]
    audiences: ["https://api.example.com"]
issuers: [{name: idp, issuer: "https://idp.example.com", jwks: {"keys":[{"use":"sig","kty":"EC","kid":"cluster","crv":"P-256","alg":"ES256","x":"ivAoIFE9tQIZgcPrZ8VQsTZzS-amnKJ9Zasx_xDUm3I","y":"FK3wKU4IyPZN1cJSD4zRBeGwB1r3G7HrJKDF65azP7E"}]}}]
