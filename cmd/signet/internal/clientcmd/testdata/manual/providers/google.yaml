claims:
  iss: https://accounts.google.com
  aud: portal
  sub: "1096"
  azp: portal
  hd: acme.com
  email: user@acme.com
  email_verified: true
expect: portal
user: "idp:1096"
reject:
  consumer account with a company address: {hd: null}
  other organization: {hd: acme.com.example}
