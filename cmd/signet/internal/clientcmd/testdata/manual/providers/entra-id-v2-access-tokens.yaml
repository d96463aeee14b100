claims:
  iss: https://login.microsoftonline.com/TENANT/v2.0
  aud: portal
  sub: AbC
  oid: o1
  azp: CLIENT_ID
  ver: "2.0"
  scp: orders:read
  roles: [STAFF]
expect: portal
user: "entra:o1"
scope: orders:read
reject:
  guest without a role: {roles: null}
  other role: {roles: [GUEST]}
  other application: {azp: wiki}
  other scope: {scp: User.Read}
