claims:
  iss: https://acme.okta.com
  aud: https://tokens.example.com
  sub: 00u1
  client_id: staff-agent
  scope: mcp:read
expect: staff-agent
user: "okta:00u1"
scope: mcp:read
reject:
  other application: {client_id: wiki}
  no application: {client_id: null}
  no scopes: {scope: null}
  other scope: {scope: "wiki:read"}
  token for an application: {aud: 0oa1portal}
