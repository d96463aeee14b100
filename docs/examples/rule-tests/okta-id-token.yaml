# Tests the client portal with the rule for Okta's ID tokens in docs/integrate/identity-providers.md#settings-for-each-provider.
# The caller is a member of the group staff.
claims:
  iss: https://acme.okta.com
  aud: 0oa1portal
  sub: 00u1
  ver: 1
  idp: 00o1
  amr: [pwd, otp]
  groups: [Everyone, staff]
expect: portal
user: "okta:00u1"
reject:
  user of other groups: {groups: [Everyone, staff-alumni]}
  login without the groups scope: {groups: null}
  token for another application: {aud: 0oa1wiki}
  other Okta organization: {iss: "https://acme-test.okta.com"}
