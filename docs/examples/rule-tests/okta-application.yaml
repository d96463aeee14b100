# Tests the client portal in docs/integrate/identity-providers.md#1-register-the-identity-provider.
# The caller is any user who is assigned to the application, with an ID token.
claims:
  iss: https://acme.okta.com
  aud: 0oa1portal
  sub: 00u1
  ver: 1
  idp: 00o1
  amr: [pwd, otp]
expect: portal
user: "okta:00u1"
reject:
  token for another application: {aud: 0oa1wiki}
  other Okta organization: {iss: "https://acme-test.okta.com"}
