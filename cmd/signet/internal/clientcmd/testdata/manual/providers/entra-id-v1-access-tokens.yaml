claims:
  iss: https://sts.windows.net/TENANT/
  aud: portal
  sub: AbC
  oid: o1
  appid: CLIENT_ID
  ver: "1.0"
  scp: orders:read
  roles: [STAFF]
expect: portal
user: "entra:o1"
scope: orders:read
reject:
  guest without a role: {roles: null}
  other role: {roles: [GUEST]}
  other application: {appid: wiki}
  other scope: {scp: User.Read}
