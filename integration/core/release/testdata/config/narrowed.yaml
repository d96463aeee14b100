# A later version of features.yaml, with scopes for each audience and shorter sessions.
clients:
  - id: orders
    secrets: ["sha256:TA6fUyUOPD_r0IfUf4v9GKbVZedMEepkDE7o9yNiuuw"]
    grants: [client_credentials, issue, refresh_token]
    subjects: ["user:*"]
    audiences:
      - https://api.example.com
      - {audience: https://orders.example.com, scopes: [read]}
    scopes: [profile]
    idle: 30m
    absolute: 4h
  - {id: unused, subjects: ["user:*"], grants: [client_credentials], audiences: [api]} # causes a warning
