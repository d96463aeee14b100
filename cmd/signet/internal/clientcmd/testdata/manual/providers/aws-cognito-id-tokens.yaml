claims:
  iss: https://cognito-idp.REGION.amazonaws.com/POOL
  aud: portal
  sub: aa-1
  token_use: id
  "cognito:groups": [STAFF]
expect: portal
user: "idp:aa-1"
reject:
  user who signed up: {"cognito:groups": null}
  other group: {"cognito:groups": [GUEST]}
