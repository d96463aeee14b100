claims:
  iss: https://tokens.partner.example
  aud: https://tokens.example.com
  sub: user:1
  client_id: shop
  act: {sub: shop}
  scope: billing:read
expect: partner-shop
user: "partner:user:1"
scope: billing:read
reject:
  other client of the partner: {client_id: shop-test}
  no scopes: {scope: null}
  other scope: {scope: "stock:read"}
  token for an API: {aud: "https://billing.example.com"}
