claims:
  iss: https://HOST/dex
  aud: portal
  sub: CgIxNxIEbGRhcA
  email: user@example.com
  email_verified: true
  groups: [STAFF]
expect: portal
user: "idp:CgIxNxIEbGRhcA"
reject:
  unverified address: {email_verified: false}
  no group: {groups: null}
  other group: {groups: [GUEST]}
