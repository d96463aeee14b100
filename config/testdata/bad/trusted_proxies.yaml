#! 3 | listen.trusted_proxies[1] | not an IP address or CIDR range | 10.0.0.0/8
issuer: https://tokens.example.com
listen: {trusted_proxies: [10.0.0.7, proxy.example.com]}
vault:
  address: https://vault.example.com:8200
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings: [{name: signet-es256}]
redis: {tls: {}}
