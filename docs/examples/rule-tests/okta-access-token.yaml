# Tests the rule for Okta's access tokens in docs/integrate/identity-providers.md#settings-for-each-provider, with the
# audience api://default, in a client portal that has the scopes orders:read and orders:write.
# The caller is a member of the group staff.
claims:
  iss: https://acme.okta.com/oauth2/default
  aud: api://default
  sub: user@example.com
  uid: 00u1
  cid: 0oa1portal
  ver: 1
  scp: [openid, "orders:read"]
  groups: [Everyone, staff]
expect: portal
user: "okta:00u1"
scope: orders:read
reject:
  user of other groups: {groups: [Everyone, staff-alumni]}
  token of another application: {cid: 0oa1wiki}
  none of the client's scopes: {scp: [openid]}
  token for another API: {aud: "api://wiki"}
