#!/bin/sh
# Starts the gateway example for Caddy with local addresses. Run it in the repository's root,
# alongside `make run`. The gateway requires the scope orders:read, which the login service of
# docs/integrate/login.md requests because of LOGIN_SCOPE. The script removes the example's TLS lines,
# because `make run` serves plain HTTP on a loopback address.
set -eu
. .devstack/env
printf '{\n\tadmin off\n\tdefault_bind 127.0.0.1\n}\n' > .devstack/Caddyfile
sed -e '/tls_/d' -e 's|^api.example.com|http://127.0.0.1:8091|' -e "s|signet-[01].example.com:8080|$SIGNET_URL|g" \
  -e 's|reverse_proxy 127.0.0.1:8081|reverse_proxy 127.0.0.1:8092|' -e 's|/orders|/me|' docs/examples/gateways/Caddyfile >> .devstack/Caddyfile
exec caddy run --config .devstack/Caddyfile
