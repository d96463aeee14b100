claims:
  iss: https://INSTANCE.zitadel.cloud
  aud: portal
  sub: "170"
  azp: CLIENT_ID
  client_id: CLIENT_ID
  "urn:zitadel:iam:org:project:roles": {STAFF: {ORG_ID: ORG_DOMAIN}}
expect: portal
user: "idp:170"
reject:
  other application: {azp: wiki, client_id: wiki}
  the role in another organization: {"urn:zitadel:iam:org:project:roles": {STAFF: {ORG_ID: null, "2": other.example}}}
  other role: {"urn:zitadel:iam:org:project:roles": {STAFF: null, GUEST: {ORG_ID: ORG_DOMAIN}}}
