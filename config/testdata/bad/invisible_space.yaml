#! 3 | | contains a no-break space at position 1, possibly pasted from a web page | a plain space
vault:
  address: https://vault.example.com:8200
  auth: {method: token}
issuer: https://tokens.example.com
