claims:
  iss: https://sso.example.com/realms/acme
  aud: intranet
  sub: 7c1e
  typ: ID
  azp: intranet
  groups: [/staff]
expect: intranet
user: "keycloak:7c1e"
reject:
  other application: {azp: wiki}
  subgroup: {groups: [/staff/berlin]}
  no group: {groups: null}
