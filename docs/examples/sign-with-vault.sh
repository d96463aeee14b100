#!/bin/sh
# Signs a token with Signet's ES256 key in Vault, without Signet; see docs/integrate/migration.md. Set KID
# and VERSION to the values that `signet keys list` shows for the active key version. For an RS256
# key, change alg and add signature_algorithm=pkcs1v15. If your APIs check typ, change it to at+jwt.
set -eu
encode() { basenc --base64url --wrap=0 | tr -d =; }
HEADER=$(printf '{"alg":"ES256","typ":"JWT","kid":"%s"}' "$KID" | encode)
CLAIMS=$(printf '{"iss":"https://tokens.example.com/realms/acme","sub":"orders","aud":"https://billing.example.com","exp":%d}' "$(date -d 5min +%s)" | encode)
SIGNATURE=$(vault write -field=signature transit/sign/signet-es256 key_version="$VERSION" marshaling_algorithm=jws \
  input="$(printf %s "$HEADER.$CLAIMS" | base64 --wrap=0)")
echo "$HEADER.$CLAIMS.${SIGNATURE##*:}"
