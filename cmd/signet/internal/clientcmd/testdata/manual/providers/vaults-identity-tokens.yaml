claims:
  iss: https://vault.example.com/v1/identity/oidc
  aud: portal
  sub: e1
  namespace: root
  team: STAFF
expect: portal
user: "idp:e1"
reject:
  other team: {team: jobs}
  no team: {team: null}
