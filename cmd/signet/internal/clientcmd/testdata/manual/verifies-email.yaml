claims:
  iss: https://acme.okta.com
  aud: 0oa1portal
  sub: 00u1
  email: user@example.com
  email_verified: null
expect: portal
user: "okta:user@example.com"
reject:
  unverified address: {email_verified: false}
