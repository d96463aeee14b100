# Only the required values.
config:
  issuer: https://tokens.example.com
  vault: {address: https://vault.example.com:8200}
  redis: {addresses: ["redis.example.com:6379"]}
