claims:
  iss: https://login.microsoftonline.com/TENANT/v2.0
  aud: portal
  sub: AbC
  oid: o1
  tid: TENANT
  ver: "2.0"
  roles: [STAFF]
expect: portal
user: "entra:o1"
reject:
  guest without a role: {roles: null}
  other role: {roles: [GUEST]}
