claims:
  iss: https://HOST/application/o/APP/
  aud: portal
  sub: 9f8
  azp: portal
  groups: [STAFF]
expect: portal
user: "idp:9f8"
reject:
  other group: {groups: [GUEST]}
  no group: {groups: []}
