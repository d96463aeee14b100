claims:
  iss: https://acme.okta.com
  aud: 0oa1portal
  sub: 00u1
  may_act: {sub: 0oa1portal}
expect: portal
user: "okta:00u1"
reject:
  other actor: {may_act: {sub: 0oa1wiki}}
  no actor: {may_act: null}
