claims:
  iss: https://TENANT.auth0.com/
  aud: portal
  sub: auth0|65
  "https://acme.com/roles": [STAFF]
expect: portal
user: "idp:auth0|65"
reject:
  user who signed up: {"https://acme.com/roles": []}
  other role: {"https://acme.com/roles": [GUEST]}
