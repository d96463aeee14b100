claims:
  iss: https://vault.example.com/v1/identity/oidc/provider/NAME
  aud: portal
  sub: e1
  namespace: root
expect: portal
user: "idp:e1"
reject:
  other application: {aud: wiki}
