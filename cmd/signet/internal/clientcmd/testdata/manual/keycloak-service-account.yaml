claims:
  iss: https://sso.example.com/realms/acme
  aud: https://tokens.example.com
  sub: SERVICE_ACCOUNT_ID
  typ: Bearer
  azp: reports
  preferred_username: service-account-reports
expect: reports
reject:
  other account: {sub: c3c4}
  no audience mapper: {aud: account}
