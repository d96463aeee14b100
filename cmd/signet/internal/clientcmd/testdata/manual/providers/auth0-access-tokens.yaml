claims:
  iss: https://TENANT.auth0.com/
  aud: [portal, "https://TENANT.auth0.com/userinfo"]
  sub: auth0|65
  azp: CLIENT_ID
  scope: openid orders:read
  "https://acme.com/roles": [STAFF]
expect: portal
user: "idp:auth0|65"
scope: orders:read
reject:
  user who signed up: {"https://acme.com/roles": []}
  other application: {azp: wiki}
  other scope: {scope: openid}
