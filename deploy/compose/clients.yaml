# Clients for docker-compose.yml. The secret of the `demo` client is public, so never
# copy this entry. Create real clients with `signet client add`.
#
#   client id      demo
#   client secret  sgc_DEMO-ONLY-public-secret-change-before-using
clients:
  - id: demo
    secrets: ["sha256:SA6fUyUOPD_r0IfUf4v9GKbVZedMEepkDE7o9yNiuuw"]
    grants: [client_credentials, refresh_token, issue]
    subjects: ["user:*"]
    audiences: ["https://api.example.com", "https://billing.example.com"]
    scopes: [profile, "orders:*"]
    claims: [tenant, roles]
    introspect: true
    sessions: all
