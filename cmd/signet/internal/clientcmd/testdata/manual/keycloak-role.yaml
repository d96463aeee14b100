claims:
  iss: https://sso.example.com/realms/acme
  aud: intranet
  sub: 7c1e
  typ: ID
  azp: intranet
  realm_access: {roles: [default-roles-acme, clerk]}
expect: intranet
user: "keycloak:7c1e"
reject:
  other application: {azp: wiki}
  default roles only: {realm_access: {roles: [default-roles-acme]}}
  no mapper for roles: {realm_access: null}
  access token: {aud: account}
