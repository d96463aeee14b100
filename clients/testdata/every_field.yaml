# This file sets every field that the fingerprint covers. Do not edit it, because the expected
# fingerprint comes from the signet_clients_fingerprint metric of release 0.8.0.
issuers:
  - {name: discovery, issuer: "https://discovery.example.com", audience: signet, jwks: {ca_cert: ca.pem}}
  - {name: url, issuer: "https://url.example.com", jwks: {url: "https://url.example.com/keys", ca_cert: ca.pem, token_file: token}}
  - {name: file, issuer: "https://file.example.com", jwks: {file: keys.pem}}
  - {name: inline, issuer: "https://inline.example.com", jwks: {kty: OKP, crv: Ed25519, x: iojj3XQJ8ZX9UtstPLpdcspnCb8dlBIb83SIAbQPb1w, audience: any}}
clients:
  - id: login
    secrets: ["sha256:dpLDrTVAu4A8Ags67mbNiIcSMjTqDG5xQ8Ct1z_0Me0", "sha256:P8TM_nRYcOLA2Z9x8w_wZWyN7dQcwdfT03aw2-aF4vM"]
    keys: {file: keys.pem, audience: issuer}
    assertions:
      - {issuer: discovery, subject: "system:serviceaccount:shop:login"}
      - {issuer: url, claims: {kubernetes.io: {namespace: shop}, environment: production}}
      - {issuer: file, subject: a}
      - {issuer: inline, subject: b}
    grants: [issue, refresh_token, token_exchange, client_credentials]
    subjects: ["user:*", guest]
    audiences: ["https://api.example.com", billing]
    exchanges: ["https://login.example.com", shop]
    scopes: ["orders:*", profile]
    claims: [tenant, groups]
    jwts: [release-bot]
    own_claims: {tenant: "<Müller & Söhne>", level: 12345678901234567890, ratio: 0.5, roles: [a, true], nested: {b: 1, a: null}}
    ring: long
    typ: JWT
    ttl: 2m
    idle: 90m
    absolute: 48h
    grace: 1m
    dpop: true
    dpop_urls: ["https://login.example.com/refresh", "https://login.example.com/start"]
    introspect: true
    sessions: own
  - id: portal
    keys: {url: "https://portal.example.com/keys", ca_cert: ca.pem, token_file: token, audience: any}
    users:
      - {issuer: discovery}
      - {issuer: url, audience: portal, subject: "staff:{email}", claims: {hd: example.com, realm: {role: clerk}}}
    grants: [token_exchange]
    audiences: [api]
    grace: 0s
  - id: orders
    keys: {kty: OKP, crv: Ed25519, x: iojj3XQJ8ZX9UtstPLpdcspnCb8dlBIb83SIAbQPb1w, audience: any}
    certificates: [{ca_cert: ca.pem, dns: orders.example.com}, {ca_cert: ca.pem, uri: "spiffe://example.com/orders"}]
    certificate_bound: true
    grants: [client_credentials]
    audiences: [api]
  - {id: empty, own_claims: {}, dpop_urls: [], certificates: [], users: [], assertions: []}
  - {id: bare}
