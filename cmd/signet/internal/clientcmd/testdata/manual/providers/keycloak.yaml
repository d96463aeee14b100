claims:
  iss: https://HOST/realms/REALM
  aud: portal
  sub: 7c1e
  typ: ID
  azp: CLIENT_ID
  realm_access: {roles: [default-roles-acme, STAFF]}
expect: portal
user: "idp:7c1e"
reject:
  other application: {azp: wiki}
  default roles only: {realm_access: {roles: [default-roles-acme]}}
