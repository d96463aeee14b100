#!/bin/sh
# Logs in, calls the API through the gateway, logs out and calls it again. The first call returns
# Alice's subject and scopes, and the second fails with invalid_token. It needs curl, jq and the
# servers of docs/integrate/login.md.
set -eu
. .devstack/env
token=$(curl -sS -c .devstack/cookies http://127.0.0.1:8090/login -d name=alice -d password=wonderland | jq -r .access_token)
curl -sS -H "Authorization: Bearer $token" http://127.0.0.1:8091/me
curl -sS -b .devstack/cookies -X POST http://127.0.0.1:8090/logout
curl -sS -H "Authorization: Bearer $token" http://127.0.0.1:8091/me
